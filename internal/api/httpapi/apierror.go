// Package httpapi reads requests and writes responses by the conventions of Docker's Engine API: its errors with their
// status and text, its JSON bodies and its query parameters.
package httpapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// The functions below return errors of Swarm's control API. Docker passes their gRPC codes on as part of the text, and
// clients match on that text (swarm-semantics, 10.1).

// InvalidArgumentf refuses a request because of what it asks for.
func InvalidArgumentf(format string, args ...any) error {
	return rpcError(http.StatusBadRequest, "InvalidArgument", format, args...)
}

// FailedPreconditionf refuses a request because of the state of the cluster.
func FailedPreconditionf(format string, args ...any) error {
	return rpcError(http.StatusBadRequest, "FailedPrecondition", format, args...)
}

// AlreadyExistsf refuses a second object of the same name.
func AlreadyExistsf(format string, args ...any) error {
	return rpcError(http.StatusConflict, "AlreadyExists", format, args...)
}

// NotFoundf says that an object does not exist.
func NotFoundf(format string, args ...any) error {
	return rpcError(http.StatusNotFound, "NotFound", format, args...)
}

// PermissionDeniedf refuses what users may not do.
func PermissionDeniedf(format string, args ...any) error {
	return rpcError(http.StatusForbidden, "PermissionDenied", format, args...)
}

// Unimplementedf refuses what is not supported.
func Unimplementedf(format string, args ...any) error {
	return rpcError(http.StatusNotImplemented, "Unimplemented", format, args...)
}

// Unknownf returns an error to which Swarm gives no code of its own.
func Unknownf(format string, args ...any) error {
	return rpcError(http.StatusInternalServerError, "Unknown", format, args...)
}

func rpcError(status int, code, format string, args ...any) error {
	return apierror.New(status, "rpc error: code = "+code+" desc = "+format, args...)
}

// ErrOutOfSequence refuses an update that is based on an old version of its object.
var ErrOutOfSequence = apierror.OutOfSequence.Mark(Unknownf("update out of sequence"))

// StatusOf returns the HTTP status and message of the response for an error.
func StatusOf(err error) (int, string) {
	e := apierror.Of(InDockersWords(err))
	return e.Status, e.Message
}

// InDockersWords converts err to the error that the client gets: errors of the store get Docker's status and text.
func InDockersWords(err error) error {
	var coded interface{ StatusCode() int }
	_, tooOld := errors.AsType[*cluster.FeatureLevelError](err)
	switch {
	case errors.As(err, &coded):
		return err
	case tooOld:
		return FailedPreconditionf("%v", err)
	case errors.Is(err, cluster.ErrOutOfSequence):
		return ErrOutOfSequence
	case errors.Is(err, cluster.ErrNameConflict), errors.Is(err, cluster.ErrExists):
		return AlreadyExistsf("%v", err)
	case errors.Is(err, cluster.ErrNotExist):
		return NotFoundf("%v", err)
	case errors.Is(err, context.DeadlineExceeded):
		text := "the managers did not answer in time"
		var values []string
		if detail := plainTimeout(err); detail != plainTimeout(context.DeadlineExceeded) {
			text, values = text+" ("+detail+")", []string{detail}
		}
		return apierror.ManagersTimeout.Mark(
			errors.New(text+"; if you asked for a change, check whether it was made before you try again"), values...)
	}
	return err
}

// OwnTimeout keeps [StatusOf] from blaming the managers for a timeout. It is for operations whose errors state their
// own outcome. Other errors are returned as they are.
func OwnTimeout(err error) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	status, _ := StatusOf(err)
	return apierror.New(status, "%s", plainTimeout(err))
}

func plainTimeout(err error) string {
	return strings.ReplaceAll(err.Error(), context.DeadlineExceeded.Error(), "timed out")
}

// WriteError responds to a request with an error.
func WriteError(w http.ResponseWriter, err error) { apierror.Write(w, InDockersWords(err)) }

// ReadError returns the error that a server responded with. The server is named where the response has no text.
func ReadError(resp *http.Response, server string) error {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, apierror.MaxBody))
	return apierror.Read(resp.StatusCode, body, server+" answered "+resp.Status+" and gave no reason; see its log")
}
