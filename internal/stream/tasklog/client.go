package tasklog

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// window is how many bytes of a log may be on their way to a reader.
const window = 256 << 10

// ErrInterrupted means that the stream ended before the log did.
var ErrInterrupted = errors.New("the log was interrupted")

// SourceError is the error of a [Source].
type SourceError string

func (e SourceError) Error() string { return string(e) }

// DialFunc opens a stream to the agent. It must have a time limit of its own.
type DialFunc func(context.Context) (net.Conn, error)

// Client reads the logs of one node. Its stream is open while logs are read. The zero value is ready for concurrent
// use.
type Client struct {
	mu      sync.Mutex
	current *stream // guarded by mu; nil without readers
}

type stream struct {
	dialed  chan struct{} // closed when conn or err is set
	conn    *http.ClientConn
	err     error
	readers int // guarded by the client's mu
}

const cannotRequest = "cannot ask for the log of task %s: %w; this is a bug in miniswarm, please report it"

// Read calls each for every line of a log. It returns nil at the end of the log. Errors of dial and each are returned
// as they are.
func (c *Client) Read(
	ctx context.Context, dial DialFunc, req protocol.LogRequest, each func(protocol.LogMessage) error,
) error {
	body, err := json.Marshal(req)
	if err != nil {
		return fmt.Errorf(cannotRequest, req.TaskID, err)
	}
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://node"+Path, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf(cannotRequest, req.TaskID, err)
	}
	s := c.acquire(ctx, dial)
	defer c.release(s)
	if s.err != nil {
		return s.err
	}
	resp, err := s.conn.RoundTrip(post)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInterrupted, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(io.LimitReader(resp.Body, 200)) // the status alone will do
		return SourceError(fmt.Sprintf("the node did not understand the request for the log (%s: %q); "+
			"check that it runs the same version of miniswarm as the managers", resp.Status, bytes.TrimSpace(reason)))
	}
	var task *protocol.RemovedTask
	for in := bufio.NewReader(resp.Body); ; {
		kind, m, err := readFrame(in)
		switch {
		case err != nil:
			return fmt.Errorf("%w: %w", ErrInterrupted, err)
		case kind == kindEnd && len(m.Data) > 0:
			return SourceError(m.Data)
		case kind == kindEnd:
			return nil
		case kind == kindTask:
			task = new(protocol.RemovedTask)
			if err := json.Unmarshal(m.Data, task); err != nil {
				return SourceError("the node sent damaged log data: " + err.Error())
			}
			continue
		}
		m.Task = task
		if err := each(m); err != nil {
			return err
		}
	}
}

// acquire returns the stream after its first reader has dialed. The caller releases it.
func (c *Client) acquire(ctx context.Context, dial DialFunc) *stream {
	c.mu.Lock()
	first := c.current == nil
	if first {
		c.current = &stream{dialed: make(chan struct{})}
	}
	s := c.current
	s.readers++
	c.mu.Unlock()
	if first {
		t := &http.Transport{
			DialContext:        func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
			DisableCompression: true,
			Protocols:          new(http.Protocols),
			HTTP2:              &http.HTTP2Config{MaxReceiveBufferPerStream: window},
		}
		t.Protocols.SetUnencryptedHTTP2(true)
		s.conn, s.err = t.NewClientConn(context.WithoutCancel(ctx), "http", "node:80") // other readers need it too
		close(s.dialed)
	}
	<-s.dialed
	return s
}

// release closes a stream after its last reader. New readers do not get a stream that has failed.
func (c *Client) release(s *stream) {
	failed := s.err != nil || s.conn.Err() != nil
	c.mu.Lock()
	s.readers--
	last := s.readers == 0
	if c.current == s && (last || failed) {
		c.current = nil
	}
	c.mu.Unlock()
	if last && s.err == nil {
		_ = s.conn.Close()
	}
}
