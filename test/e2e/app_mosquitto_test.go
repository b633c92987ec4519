package e2e

import (
	"context"
	"errors"
	"net"
	"net/url"
	"strconv"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

func init() {
	const config = "config/mosquitto.conf"
	applications["mosquitto"] = application{
		files: map[string]string{"config/passwords": "sensor:$7$101$dHdlbHZlIGJ5dGVz$" + // the password is "secret"
			"v/lj6L3NtZzRH+EyeyPkX06ZV2hBBVZqta7rtt0tD+UEtFehuQLthWWy1s9ZSdmRV5IZqoUymx/Udzry8Wtupw==\n"},
		data:        "broker",
		good:        edit{config, "max_queued_messages 1000", "max_queued_messages 50000"},
		crash:       edit{config, "persistence true", "persistance true"},
		crashPrints: `Unknown configuration variable "persistance"`,
		broken:      mistakes(config, "persistence true", "persistent true", "persist true"),
		brokenCauses: [2]string{
			`Unknown configuration variable "persistent"`, `Unknown configuration variable "persist"`,
		},
		interrupted: connectionClosed + "|not Connected|connection lost before",
		oneOff: []string{"mosquitto_broker", "mosquitto_sub", "-h", "broker", "-u", "sensor", "-P", "secret",
			"-t", "records/1", "-v", "-C", "1"},
		oneOffPrints: "records/1 1",
		unsynced:     true,
		snapshot:     "/mosquitto/data/mosquitto.db",
		visit: func(ctx context.Context, a *appAccess) error {
			c := mqttClient{access: a}
			defer c.close()
			return c.connect(ctx)
		},
		connect: func(ctx context.Context, a *appAccess) (recordClient, error) {
			c := &mqttClient{access: a}
			return c, c.connect(ctx)
		},
	}
}

// mqttClient keeps one connection open. A record is a retained message.
type mqttClient struct {
	access   *appAccess
	broker   mqtt.Client // nil after a failure
	messages chan string
}

func (c *mqttClient) connect(ctx context.Context) error {
	if c.broker != nil {
		return nil
	}
	messages := make(chan string, 100_000) // more than a lifecycle test sends
	c.messages = messages
	c.broker = mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://broker:1883").SetAutoReconnect(false).
		SetProtocolVersion(4).SetUsername("sensor").SetPassword("secret").
		SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) { messages <- string(m.Payload()) }).
		SetConnectionLostHandler(func(_ mqtt.Client, err error) { messages <- err.Error() }).
		SetCustomOpenConnectionFn(func(*url.URL, mqtt.ClientOptions) (net.Conn, error) {
			return c.access.dial(ctx, 1883)
		}))
	return c.await(ctx, c.broker.Connect())
}

func (c *mqttClient) await(ctx context.Context, token mqtt.Token) (err error) {
	select {
	case <-token.Done():
		err = token.Error()
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		c.close()
	}
	return err
}

// exchange subscribes to topics, publishes record n, and returns the records that arrive before it.
func (c *mqttClient) exchange(ctx context.Context, topics string, n int) (before []int, err error) {
	if err := c.connect(ctx); err != nil {
		return nil, err
	}
	if err := c.await(ctx, c.broker.Subscribe(topics, 0, nil)); err != nil {
		return nil, err
	}
	if err := c.await(ctx, c.broker.Publish("records/"+strconv.Itoa(n), 1, n > 0, strconv.Itoa(n))); err != nil {
		return nil, err
	}
	for {
		var message string
		select {
		case message = <-c.messages:
		case <-ctx.Done():
			message = ctx.Err().Error()
		}
		got, err := strconv.Atoi(message)
		if err != nil {
			c.close()
			return nil, errors.New(message)
		}
		if got == n {
			return before, c.await(ctx, c.broker.Unsubscribe(topics))
		}
		before = append(before, got)
	}
}

func (c *mqttClient) write(ctx context.Context, n int) error {
	_, err := c.exchange(ctx, "records/"+strconv.Itoa(n), n)
	return err
}

// list uses record 0, which is not retained, to mark the end of the retained ones.
func (c *mqttClient) list(ctx context.Context) ([]int, error) { return c.exchange(ctx, "records/#", 0) }

func (c *mqttClient) close() {
	if c.broker != nil {
		c.broker.Disconnect(0)
		c.broker = nil
	}
}
