package upstream

import (
	"net/http"
	"strings"
)

// This file classifies a proxied request in progress. The reverse proxy does not wait for a stream when it drains a
// replica, and counts a request as hanging only while the client waits for the response headers.

const eventStream = "text/event-stream"

// Stream reports whether the request need not end by itself, so that its client is prepared to reconnect: a WebSocket,
// a stream that answers a GET, or a gRPC call that is still sending. A stream that answers a POST is the result of some
// work, and ends with it. Any goroutine may call Stream.
func (q *Request) Stream() bool {
	if q.grpc {
		return q.sending.Load()
	}
	return q.subscribes && q.endless.Load()
}

// Waits reports whether the client waits for the response headers, and for nothing else. Any goroutine may call it. A
// long upload never does, because its time is the client's. Nor does a gRPC call without a deadline: it may be a stream
// that has nothing to say yet.
func (q *Request) Waits() bool { return q.prompt && !q.sending.Load() && !q.endless.Load() }

// classify sets what the request alone tells about Stream and Waits.
func (q *Request) classify() {
	r := q.in
	q.endless.Store(r.Header.Get("Accept") == eventStream && r.Method == http.MethodGet)
	q.subscribes = safeMethod(r.Method) || q.upgrade != ""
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
