package engineclient

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/client"
)

// engineError is an error of the engine without the client's prefix.
type engineError struct {
	text string
	kind error // ErrUnavailable, or nil
	err  error
}

func (e *engineError) Error() string { return e.text }

func (e *engineError) Unwrap() []error {
	if e.kind == nil {
		return []error{e.err}
	}
	return []error{e.kind, e.err}
}

// classify converts an error of the client to the errors that [Engine] promises.
func (a *Adapter) classify(ctx context.Context, err error) error {
	if err == nil || wasInterrupted(ctx, err) {
		return err
	}
	e := &engineError{text: engineText(err), err: err}
	switch {
	case errors.Is(err, ErrStopped):
		e.kind, e.text = ErrUnavailable, ErrStopped.Error()
	case client.IsErrConnectionFailed(err), brokenConnection(err), refusesVersion(err):
		e.kind = ErrUnavailable
	case cerrdefs.IsNotFound(err), cerrdefs.IsConflict(err), cerrdefs.IsInvalidArgument(err),
		cerrdefs.IsPermissionDenied(err), cerrdefs.IsUnauthorized(err):
		// These are refusals.
	default:
		// While an engine shuts down, it returns many kinds of internal errors. The task has not failed.
		if !a.Alive(ctx) {
			e.kind = ErrUnavailable
		}
	}
	if e.kind != nil {
		e.text = ErrUnavailable.Error() + ": " + e.text
	}
	return e
}

// wasInterrupted reports whether a call was canceled or has timed out.
func wasInterrupted(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

func engineText(err error) string {
	return strings.TrimPrefix(err.Error(), "Error response from daemon: ")
}

func brokenConnection(err error) bool {
	causes := []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE, net.ErrClosed}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// WithText returns an error that matches err, but has its own text.
func WithText(text string, err error) error { return &engineError{text: text, err: err} }
