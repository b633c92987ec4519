package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/gorilla/websocket"
)

func init() {
	applications["chat"] = application{
		data:         "redis",
		scales:       "web",
		good:         edit{"app/index.html", "<title>Chat", "<title>Our chat"},
		crash:        edit{"app/server.js", `"index.html"`, `"Index.html"`}, // it works on a Mac, and crashes on Linux
		crashPrints:  "no such file or directory, open 'Index.html'",
		broken:       mistakes("app/server.js", `"index.html"`, `"index.htm"`, `"public/index.html"`),
		brokenCauses: [2]string{`open 'index.htm'`, `open 'public/index.html'`},
		interrupted:  connectionClosed + "|Redis has not taken the message",
		exceptions: []exception{{
			reason:  "Redis does not keep a message for a subscriber that is reconnecting",
			pattern: notDelivered, after: "chat_redis",
		}},
		oneOff:       []string{"chat_redis", "redis-cli", "-h", "redis", "info", "keyspace"},
		oneOffPrints: "db0:keys=1",
		unsynced:     true, // "appendfsync everysec"
		visit:        visitPage("https://chat.internal/messages"),
		connect: func(ctx context.Context, a *appAccess) (recordClient, error) {
			c := &chatClient{access: a}
			return c, c.connect(ctx)
		},
	}
}

const notDelivered = "the message was stored, but not delivered"

// chatClient keeps one WebSocket open. A record is a message, which comes back through Redis once it is stored.
type chatClient struct {
	access *appAccess
	socket *websocket.Conn // nil after a failure
}

func (c *chatClient) connect(ctx context.Context) error {
	if c.socket != nil {
		return nil
	}
	dialer := websocket.Dialer{NetDialTLSContext: c.access.dialDomain}
	socket, resp, err := dialer.DialContext(ctx, "wss://chat.internal/", nil)
	if err != nil && resp != nil {
		return fmt.Errorf("%w: %s", err, resp.Status)
	}
	c.socket = socket
	return err
}

func (c *chatClient) write(ctx context.Context, n int) error {
	if err := c.connect(ctx); err != nil {
		return err
	}
	err := c.echo(ctx, n)
	if errors.Is(err, context.DeadlineExceeded) {
		if stored, _ := c.list(ctx); slices.Contains(stored, n) {
			return errors.New(notDelivered)
		}
	}
	return err
}

// echo sends a message, and waits for it to come back.
func (c *chatClient) echo(ctx context.Context, n int) error {
	ctx, cancel := context.WithTimeout(ctx, 2*askLimit)
	defer cancel()
	socket, text := c.socket, strconv.Itoa(n)
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	err := socket.WriteMessage(websocket.TextMessage, []byte(text))
	var got []byte
	for err == nil && string(got) != text { // messages that the client has given up may still arrive
		_, got, err = socket.ReadMessage()
	}
	if err = errors.Join(ctx.Err(), err); err != nil {
		c.close()
	}
	return err
}

func (c *chatClient) list(ctx context.Context) (numbers []int, err error) {
	body, err := fetchBody(ctx, c.access.httpClient(), http.MethodGet, "https://chat.internal/messages", nil)
	if err != nil {
		return nil, err
	}
	var messages []string
	err = json.Unmarshal(body, &messages)
	for _, text := range messages {
		n, _ := strconv.Atoi(text) // a damaged record counts as missing
		numbers = append(numbers, n)
	}
	return numbers, err
}

func (c *chatClient) close() {
	if c.socket != nil {
		c.socket.Close()
		c.socket = nil
	}
}
