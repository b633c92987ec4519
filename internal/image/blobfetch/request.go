package blobfetch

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
	"os"
	"time"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/stream/leaderconn"
)

// This file sends one HTTP request to a manager's image store, and aborts it if the manager is too slow, so that the
// caller can try another. A stride is the number of bytes that must arrive within each timeout.

// A manager counts as slow if it exceeds the timeout for its response, or for the next stride of bytes.
const (
	shortTimeout = 3 * time.Second
	// longTimeout is for when all managers are slow. The cause is then probably this node's own connection.
	longTimeout = 30 * time.Second
	blobStride  = 256 << 10
)

// maxResponse bounds the response to a Post. The longest is the list of all blobs of a manager.
const maxResponse = 64 << 20

var errSlow = errors.New("it is too slow or is not responding")

// Manager is the cluster port of a manager.
type Manager struct {
	Name      string // in messages
	Addr      string
	Transport http.RoundTripper
}

// Post sends payload as JSON, and decodes the body into response unless that is nil. timeout limits each period in
// which the manager sends nothing. A rejected request returns an [*apierror.Error].
func (m Manager) Post(ctx context.Context, path string, payload, response any, timeout time.Duration) error {
	encoded, err := json.Marshal(payload)
	if err != nil {
		return err
	}
	a, err := m.do(ctx, request{method: http.MethodPost, path: path, body: encoded, timeout: timeout, stride: 1})
	if err != nil {
		return err
	}
	defer a.close()
	all, err := io.ReadAll(io.LimitReader(a, maxResponse))
	if err != nil || response == nil {
		return err
	}
	return json.Unmarshal(all, response)
}

// request is a request to one manager.
type request struct {
	method, path string
	offset       int64
	body         []byte
	timeout      time.Duration
	stride       int
}

// response is the body of a manager's response.
type response struct {
	request
	response *http.Response
	ctx      context.Context
	cancel   context.CancelCauseFunc
	watchdog *time.Timer
	// waited and got count since the last complete stride. The time between reads is not the manager's.
	waited time.Duration
	got    int
}

func (m Manager) do(ctx context.Context, r request) (*response, error) {
	a := &response{request: r}
	a.ctx, a.cancel = context.WithCancelCause(ctx)
	a.watchdog = time.AfterFunc(r.timeout, func() { a.cancel(errSlow) })
	defer a.watchdog.Stop()
	if err := a.send(m); err != nil {
		defer a.close()
		return nil, a.simplifyError(err)
	}
	return a, nil
}

func (a *response) send(m Manager) error {
	req, err := http.NewRequestWithContext(a.ctx, a.method, "https://manager"+a.path, bytes.NewReader(a.body))
	if err != nil {
		return err
	}
	req.URL.Host = m.Addr
	req.Header["Idempotency-Key"] = nil // lets net/http repeat a POST that has met a closed connection
	if a.offset > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", a.offset))
	}
	if a.response, err = m.Transport.RoundTrip(req); err != nil {
		return err
	}
	status := a.response.StatusCode
	if status/100 == 2 && (status == http.StatusPartialContent) == (a.offset > 0) {
		return nil
	}
	text, _ := io.ReadAll(io.LimitReader(a.response.Body, leaderconn.MaxErrorBody)) // the status is enough
	return apierror.Read(status, text, apierror.Text(a.response.Status, text))
}

func (a *response) Read(p []byte) (int, error) {
	began := time.Now()
	a.watchdog.Reset(a.timeout - a.waited)
	defer a.watchdog.Stop()
	n, err := a.response.Body.Read(p)
	a.waited += time.Since(began)
	if a.got += n; a.got >= a.stride {
		a.waited, a.got = 0, 0
	}
	return n, a.simplifyError(err)
}

func (a *response) close() {
	a.cancel(nil) // first, or Close may read the body to its end
	if a.response != nil {
		_ = a.response.Body.Close() // it was only read
	}
}

// dialer is a transport with a connection for each request, which ends with the request's context.
type dialer func(ctx context.Context, addr string) (net.Conn, error)

func (dial dialer) RoundTrip(req *http.Request) (*http.Response, error) {
	conn, err := dial(req.Context(), req.URL.Host)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(req.Context(), func() { _ = conn.Close() })
	req.Close = true
	if err := req.Write(conn); err != nil {
		return nil, err
	}
	return http.ReadResponse(bufio.NewReader(conn), req)
}

// simplifyError replaces Go's names for the failures of a connection. They also contain ports, with which each attempt
// would change the status of a waiting task.
func (a *response) simplifyError(err error) error {
	if err != nil && err != io.EOF && a.ctx.Err() != nil {
		err = context.Cause(a.ctx)
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
		return errSlow
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("it closed the connection")
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err
	}
	return err
}
