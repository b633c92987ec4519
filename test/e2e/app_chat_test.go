package e2e

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/gorilla/websocket"
)

func init() {
	applications["chat"] = application{
		data:         "redis",
		scales:       "web",
		good:         edit{"app/index.html", "<title>Chat", "<title>Our chat"},
		broken:       edit{"app/server.js", `"index.html"`, `"Index.html"`}, // it works on a Mac, and crashes on Linux
		oneOff:       []string{"chat_redis", "redis-cli", "-h", "redis", "info", "keyspace"},
		oneOffPrints: "db0:keys=1",
		unsaved:      2 * time.Second, // the worst case of "appendfsync everysec"
		connect: func(ctx context.Context, a *appAccess) (recordClient, error) {
			c := &chatClient{access: a}
			return c, c.connect(ctx)
		},
	}
}

// chatClient keeps one WebSocket open. A record is a message, which comes back through Redis once it is stored.
type chatClient struct {
	access *appAccess
	socket *websocket.Conn // nil after a failure
}

func (c *chatClient) connect(ctx context.Context) error {
	if c.socket != nil {
		return nil
	}
	dialer := websocket.Dialer{NetDialContext: c.access.dialContext, TLSClientConfig: &tls.Config{RootCAs: c.access.roots}}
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
	// Redis passes a message on at most once, so none comes back while the server subscribes anew.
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
