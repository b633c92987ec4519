package blobfetch

import (
	"bufio"
	"context"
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

// A manager counts as slow if it takes longer than the patience for its answer, or for the next stride of bytes.
const (
	shortPatience = 3 * time.Second
	// longPatience is for when all managers are slow. The cause is then probably this node's own connection.
	longPatience = 30 * time.Second
	stride       = 256 << 10
)

var errSlow = errors.New("it is too slow or does not answer")

// request is a request to one manager.
type request struct {
	method, path string
	offset       int64
	body         io.Reader
	want         int // status
	patience     time.Duration
}

// refusal is an answer with another status than the wanted one.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string { return r.text }

// answer is the body of a manager's response, on a connection of its own.
type answer struct {
	conn     net.Conn
	unwatch  func() bool
	response *http.Response
	patience time.Duration
	// waited and got count since the last complete stride. The time between reads is not the manager's.
	waited time.Duration
	got    int
}

func (f *Fetcher) ask(ctx context.Context, addr string, r request) (*answer, error) {
	deadline := time.Now().Add(r.patience)
	dialing, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	conn, err := f.dial(dialing, addr)
	if err != nil {
		return nil, inPlainWords(err)
	}
	a := &answer{conn: conn, patience: r.patience, unwatch: context.AfterFunc(ctx, func() { _ = conn.Close() })}
	_ = conn.SetDeadline(deadline) // fails only on a closed connection, and so does the request
	if a.response, err = exchange(conn, r); err != nil {
		a.close()
		return nil, inPlainWords(err)
	}
	return a, nil
}

func exchange(conn net.Conn, r request) (*http.Response, error) {
	req, err := http.NewRequest(r.method, "https://manager"+r.path, r.body)
	if err != nil {
		return nil, err
	}
	req.Close = true
	if r.offset > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", r.offset))
	}
	if err := req.Write(conn); err != nil {
		return nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), req)
	if err != nil || resp.StatusCode == r.want {
		return resp, err
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, leaderconn.MaxErrorBody)) // the status is enough
	return nil, &refusal{resp.StatusCode, apierror.Text(resp.Status, text)}
}

func (a *answer) Read(p []byte) (int, error) {
	began := time.Now()
	_ = a.conn.SetReadDeadline(began.Add(a.patience - a.waited)) // as above
	n, err := a.response.Body.Read(p)
	a.waited += time.Since(began)
	if a.got += n; a.got >= stride {
		a.waited, a.got = 0, 0
	}
	return n, inPlainWords(err)
}

// close ends the connection. Closing the body would read it to its end.
func (a *answer) close() {
	a.unwatch()
	_ = a.conn.Close()
}

// inPlainWords replaces Go's names for the failures of a connection. They also contain ports, with which each attempt
// would change the status of a waiting task.
func inPlainWords(err error) error {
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
