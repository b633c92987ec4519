package e2e

import (
	"context"
	"errors"
	"math"
	"net"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func init() {
	applications["rabbitmq"] = application{
		files:        map[string]string{".env": "RABBITMQ_PASSWORD=secret\n"},
		data:         "rabbitmq",
		startsSlowly: true,
		good:         edit{"rabbitmq.conf", "1800000", "3600000"},
		crash:        edit{"rabbitmq.conf", "consumer_timeout", "consumer.timeout"}, // it ends after some seconds
		crashPrints:  "consumer.timeout",
		broken:       mistakes("rabbitmq.conf", "consumer_timeout", "consumers_timeout", "consumer_time_out"),
		brokenCauses: [2]string{`consumers_timeout`, `consumer_time_out`},
		interrupted:  connectionClosed + "|CONNECTION_FORCED|connection is not open|has not confirmed",
		oneOff:       []string{"rabbitmq_rabbitmq", "rabbitmqctl", "-n", "rabbit@broker1", "list_queues", "name", "type"},
		oneOffPrints: "records\tquorum",
		visit: func(ctx context.Context, a *appAccess) error {
			c := amqpClient{access: a}
			defer c.close()
			return c.use(ctx, func(*amqp.Channel) error { return nil })
		},
		connect: func(ctx context.Context, a *appAccess) (recordClient, error) {
			c := &amqpClient{access: a}
			return c, c.use(ctx, func(ch *amqp.Channel) error {
				// Every list puts the messages back, which a quorum queue would allow only 20 times.
				_, err := ch.QueueDeclare("records", true, false, false, false,
					amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": -1})
				return err
			})
		},
	}
}

// amqpClient keeps one connection open. A record is a confirmed message that stays in a quorum queue.
type amqpClient struct {
	access *appAccess
	socket net.Conn // nil after a failure
	broker *amqp.Connection
	mark   int // the negative number that has ended the last list
}

// use calls do with a new channel. The library's calls take no context, so its end closes the socket.
func (c *amqpClient) use(ctx context.Context, do func(*amqp.Channel) error) (err error) {
	if c.socket == nil {
		if c.socket, err = c.access.dial(ctx, 5672); err != nil {
			return err
		}
	}
	socket := c.socket
	stop := context.AfterFunc(ctx, func() { socket.Close() })
	defer func() {
		if !stop() || err != nil {
			c.close()
			err = errors.Join(err, ctx.Err())
		}
	}()
	if c.broker == nil {
		c.broker, err = amqp.Open(socket, amqp.Config{Vhost: "/", Locale: "en_US", Heartbeat: time.Minute,
			SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "admin", Password: "secret"}}})
		if err != nil {
			return err
		}
	}
	ch, err := c.broker.Channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	return do(ch)
}

// exchange publishes record n, and returns the records that arrive before it from a queue, which gets a copy.
// They go back to the queue when the channel is closed.
func (c *amqpClient) exchange(ch *amqp.Channel, queue string, n int) (before []int, err error) {
	if err := errors.Join(ch.Confirm(false), ch.Qos(math.MaxUint16, 0, false)); err != nil {
		return nil, err
	}
	confirmation, err := ch.PublishWithDeferredConfirm("", "records", false, false, amqp.Publishing{
		DeliveryMode: amqp.Persistent, Headers: amqp.Table{"CC": []any{queue}}, Body: []byte(strconv.Itoa(n))})
	if err != nil {
		return nil, err
	}
	if !confirmation.Wait() {
		return nil, errors.New("the broker has not confirmed the message")
	}
	messages, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return nil, err
	}
	for message := range messages {
		got, _ := strconv.Atoi(string(message.Body)) // a damaged record counts as missing
		if got == n {
			return before, nil
		}
		before = append(before, got)
	}
	return nil, amqp.ErrClosed
}

// write reads the record back from a temporary queue, because it is the last one in its own.
func (c *amqpClient) write(ctx context.Context, n int) error {
	return c.use(ctx, func(ch *amqp.Channel) error {
		temporary, err := ch.QueueDeclare("", false, true, true, false, nil)
		if err == nil {
			_, err = c.exchange(ch, temporary.Name, n)
		}
		return err
	})
}

func (c *amqpClient) list(ctx context.Context) (records []int, err error) {
	c.mark--
	err = c.use(ctx, func(ch *amqp.Channel) (err error) {
		records, err = c.exchange(ch, "records", c.mark)
		return err
	})
	return records, err
}

func (c *amqpClient) close() {
	if c.socket != nil {
		c.socket.Close()
	}
	c.socket, c.broker = nil, nil
}
