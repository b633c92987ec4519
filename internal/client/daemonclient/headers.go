package daemonclient

import (
	"context"
	"maps"
	"net/http"
)

type headerKey struct{}

// WithHeader returns a context whose requests have one more value of a header. Docker's client has no headers for a
// single request.
func WithHeader(ctx context.Context, name, value string) context.Context {
	header := http.Header{}
	if outer, ok := ctx.Value(headerKey{}).(http.Header); ok {
		header = outer.Clone()
	}
	header.Add(name, value)
	return context.WithValue(ctx, headerKey{}, header)
}

// headerTransport sets the headers of [WithHeader].
type headerTransport struct{ http.RoundTripper }

func (t headerTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if header, ok := req.Context().Value(headerKey{}).(http.Header); ok {
		req = req.Clone(req.Context())
		if req.Header == nil {
			req.Header = make(http.Header)
		}
		maps.Copy(req.Header, header)
	}
	return t.RoundTripper.RoundTrip(req)
}
