package upstream

import (
	"net/http"
	"strings"
)

// This file classifies a proxied request in progress. The reverse proxy does not wait for a stream when it drains a
// replica, and counts a request as hanging only while the client waits for the response headers.

const eventStream = "text/event-stream"

// Stream reports whether the request need not end by itself: a WebSocket, an event stream or a gRPC stream. Any
// goroutine may call it. gRPC does not say which calls are streams. Other calls send their whole request at once, and
// end with the beginning of the response.
func (q *Request) Stream() bool { return q.endless.Load() || q.grpc && q.sending.Load() }

// Waits reports whether the client waits for the response headers, and for nothing else. Any goroutine may call it. A
// long upload never does, because its time is the client's. Nor does a gRPC call without a deadline: it may be a stream
// that has nothing to say yet.
func (q *Request) Waits() bool { return q.prompt && !q.sending.Load() && !q.endless.Load() }

// classify sets what the request alone tells about Stream and Waits.
func (q *Request) classify() {
	r := q.in
	q.endless.Store(r.Header.Get("Accept") == eventStream && r.Method == http.MethodGet)
	q.sending.Store(q.grpc && r.ContentLength != 0)
	if q.grpc {
		q.prompt = r.Header.Get("Grpc-Timeout") != ""
	} else {
		q.prompt = r.ContentLength == 0 || q.body != nil
	}
}

// isStream reports whether a response need not end by itself.
func isStream(resp *http.Response) bool {
	kind := resp.Header.Get("Content-Type")
	return resp.StatusCode == http.StatusSwitchingProtocols || resp.ContentLength < 0 &&
		(strings.HasPrefix(kind, eventStream) || strings.HasPrefix(kind, "application/grpc") ||
			strings.HasPrefix(kind, "multipart/x-mixed-replace"))
}
