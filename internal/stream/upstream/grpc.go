package upstream

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
)

// This file forwards gRPC calls to a backend over HTTP/2 without TLS. All other requests use HTTP/1.1 (request.go).

// IsGRPC reports whether a request needs HTTP/2 to the backend. gRPC-Web does not.
func IsGRPC(r *http.Request) bool {
	if r.ProtoMajor != 2 {
		return false
	}
	rest, is := strings.CutPrefix(r.Header.Get("Content-Type"), "application/grpc")
	return is && (rest == "" || rest[0] == '+' || rest[0] == ';')
}

// GRPC reports whether the request is a call of gRPC.
func (q *Request) GRPC() bool { return q.grpc }

// Expired reports whether the response only says that the deadline of a gRPC call has passed. The client has chosen
// that.
func (q *Request) Expired() bool { return q.grpcStatus == "4" }

// isServerError reports whether a gRPC status is Unknown, Unimplemented, Internal, Unavailable or DataLoss.
func isServerError(status string) bool {
	return slices.Contains([]string{"2", "12", "13", "14", "15"}, status)
}

func (q *Request) sendGRPC() error {
	address := ValidURL(q.url())
	address.Scheme, address.Host = "http", q.to.Addr
	out := &http.Request{
		Method: q.in.Method, URL: address, Host: q.in.Host, ContentLength: q.in.ContentLength,
		Header: http.Header{"User-Agent": nil}, // or net/http would add its own
	}
	for name, value := range q.headers() {
		out.Header[name] = append(out.Header[name], value)
	}
	if out.ContentLength != 0 {
		out.Body = &lentBody{body: q.in.Body, sending: &q.sending}
	}
	resp, err := q.to.transport().RoundTrip(out.WithContext(q.ctx))
	q.resp = resp
	return err
}

// lentBody is a request's body for one attempt. A transport closes it even if it could not connect, but the next
// attempt needs it then. Once reading has begun, Close has to interrupt that.
type lentBody struct {
	body    io.ReadCloser
	state   atomic.Int32
	sending *atomic.Bool // is cleared at the end of the body
}

const (
	untouched int32 = iota
	begun
	returned
)

func (b *lentBody) Read(p []byte) (int, error) {
	if b.state.CompareAndSwap(untouched, begun); b.state.Load() == returned {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.body.Read(p)
	if err == io.EOF {
		b.sending.Store(false)
	}
	return n, err
}

func (b *lentBody) Close() error {
	if b.state.CompareAndSwap(untouched, returned); b.state.Load() == returned {
		return nil
	}
	return b.body.Close()
}
