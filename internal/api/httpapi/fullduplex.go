package httpapi

import (
	"context"
	"io"
	"net/http"
	"sync/atomic"
)

// FullDuplex allows a response while the request's body is still being read, which HTTP/1 servers do not allow by
// default. It also tracks the body for CloseAfterResponse. Call it right before the request is passed on: servers
// report an error if a handler leaves such a body unread.
func FullDuplex(w http.ResponseWriter, r *http.Request) *http.Request {
	if r.Body == nil || r.Body == http.NoBody {
		return r
	}
	_ = http.NewResponseController(w).EnableFullDuplex() // fails only for recorders in tests
	b := &trackedBody{ReadCloser: r.Body}
	out := r.WithContext(context.WithValue(r.Context(), bodyKey{}, b)) // the proxy wraps the body in its own type
	out.Body = b
	return out
}

// bodyKey is the context key of a request's trackedBody.
type bodyKey struct{}

// trackedBody knows whether it was read to its end.
type trackedBody struct {
	io.ReadCloser
	ended atomic.Bool
}

// Read implements io.Reader.
func (b *trackedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil {
		b.ended.Store(true)
	}
	return n, err
}

// CloseAfterResponse closes the client's connection after the response if the request's body was not read to its end.
// The proxy may still be reading the body, and would otherwise read the next request. An upgraded connection has no
// next request.
func CloseAfterResponse(response http.Header, request *http.Request) {
	b, ok := request.Context().Value(bodyKey{}).(*trackedBody)
	if ok && !b.ended.Load() && response.Get("Upgrade") == "" {
		response.Set("Connection", "close")
	}
}
