package sim

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

var (
	errRefused = &net.OpError{Op: "dial", Net: "unix", Err: syscall.ECONNREFUSED}
	errReset   = &net.OpError{Op: "read", Net: "unix", Err: syscall.ECONNRESET}
)

// connection brings the requests of one command to the socket of a manager.
type connection struct {
	h     *host
	polls pollGate
	// refusal describes the first response with an error that commands do not expect.
	refusal atomic.Pointer[string]
}

func (c *connection) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(req.Context())
	defer cancel()
	c.polls.pass(c.h, req)
	for c.h.frozen.Load() > 0 && pause(ctx, 50*time.Millisecond) == nil {
	}
	p := c.h.managerProcess()
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case p == nil, c.h.disk.powerOff.Load():
		return nil, errRefused
	}
	defer context.AfterFunc(p.ctx, cancel)()
	received, rec := req.Clone(ctx), httptest.NewRecorder()
	if received.Body == nil {
		received.Body = http.NoBody
	}
	p.socket.ServeHTTP(rec, received)
	switch {
	case req.Context().Err() != nil:
		return nil, req.Context().Err()
	case p.ctx.Err() != nil:
		return nil, errReset
	case rec.Code >= http.StatusBadRequest && !c.isExpectedError(req, rec):
		text := fmt.Sprintf("%s %s at %s: %d %s", req.Method, req.URL.Path, c.h, rec.Code, bytes.TrimSpace(rec.Body.Bytes()))
		c.h.w.trace("%s", text)
		c.refusal.CompareAndSwap(nil, &text)
	}
	return responseTo(req, rec), nil
}

// isExpectedError reports whether a request has only lost a race with the cluster. A rollback to fewer replicas can
// remove a failed task before the command asks for its output.
func (c *connection) isExpectedError(req *http.Request, rec *httptest.ResponseRecorder) bool {
	versionConflict := strings.Contains(rec.Body.String(), "out of sequence")
	_, rest, _ := strings.Cut(req.URL.Path, "/tasks/")
	taskID, isTaskLog := strings.CutSuffix(rest, "/logs")
	logsOfRemovedTask := rec.Code == http.StatusNotFound && isTaskLog && c.h.w.newestSnapshot().Task(taskID) == nil
	return versionConflict || logsOfRemovedTask
}

func responseTo(req *http.Request, rec *httptest.ResponseRecorder) *http.Response {
	return &http.Response{Request: req, StatusCode: rec.Code, Header: rec.Header(), Body: io.NopCloser(rec.Body),
		ContentLength: int64(rec.Body.Len())}
}
