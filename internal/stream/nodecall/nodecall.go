// Package nodecall sends HTTP requests from the leader to a node's agent. Each request has a stream of its own, which
// ends with it. The package sets no timeouts.
package nodecall

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

const maxResponse, maxRefusal = 16 << 20, 4 << 10

// Dial opens a stream to a node's agent.
type Dial = func(ctx context.Context, nodeID string) (net.Conn, error)

// StatusError is a response that reports no success.
type StatusError struct {
	Code   int
	Reason string
}

func (e *StatusError) Error() string {
	return fmt.Sprintf("the node answered %d: %s", e.Code, e.Reason)
}

// Open sends the payload as JSON, unless it is nil. The caller closes the response.
func Open(ctx context.Context, dial Dial, nodeID, method, path string, payload any) (_ io.ReadCloser, err error) {
	var body []byte
	if payload != nil {
		if body, err = json.Marshal(payload); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://node"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	resp, err := (&http.Transport{
		DisableKeepAlives: true, DisableCompression: true,
		// The transport's own context would outlast the request.
		DialContext: func(context.Context, string, string) (net.Conn, error) { return dial(ctx, nodeID) },
	}).RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		defer resp.Body.Close()
		text, _ := io.ReadAll(io.LimitReader(resp.Body, maxRefusal)) // the status says enough
		return nil, &StatusError{resp.StatusCode, apierror.Text(http.StatusText(resp.StatusCode), text)}
	}
	return resp.Body, nil
}

// Ask is [Open] for a response in JSON.
func Ask[T any](ctx context.Context, dial Dial, nodeID, method, path string, payload any) (response T, err error) {
	body, err := Open(ctx, dial, nodeID, method, path, payload)
	if err != nil {
		return response, err
	}
	defer body.Close()
	if err = json.NewDecoder(io.LimitReader(body, maxResponse)).Decode(&response); err != nil {
		err = fmt.Errorf("cannot read the node's answer: %w", err)
	}
	return response, err
}
