// Package httpapi reads requests and writes answers in the way of Docker's Engine API: its errors with their status and
// text, its JSON bodies and its query parameters.
package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
)

// Error is an error that is answered with an HTTP status and a text.
type Error struct {
	Status int
	Text   string
}

// Error implements error.
func (e *Error) Error() string { return e.Text }

// StatusCode returns the HTTP status. Docker's own errors have the same method.
func (e *Error) StatusCode() int { return e.Status }

// Errorf returns an error with an HTTP status.
func Errorf(status int, format string, args ...any) error {
	return &Error{status, fmt.Sprintf(format, args...)}
}

// The functions below return errors of Swarm's control API. Docker passes their gRPC codes on as part of the text, and
// clients match on that text (swarm-semantics, 10.1).

// InvalidArgumentf refuses a request because of what it asks for.
func InvalidArgumentf(format string, args ...any) error {
	return rpcError(http.StatusBadRequest, "InvalidArgument", fmt.Sprintf(format, args...))
}

// FailedPreconditionf refuses a request because of the state of the cluster.
func FailedPreconditionf(format string, args ...any) error {
	return rpcError(http.StatusBadRequest, "FailedPrecondition", fmt.Sprintf(format, args...))
}

// AlreadyExistsf refuses a second object of the same name.
func AlreadyExistsf(format string, args ...any) error {
	return rpcError(http.StatusConflict, "AlreadyExists", fmt.Sprintf(format, args...))
}

// NotFoundf says that an object does not exist.
func NotFoundf(format string, args ...any) error {
	return rpcError(http.StatusNotFound, "NotFound", fmt.Sprintf(format, args...))
}

// PermissionDeniedf refuses what users may not do.
func PermissionDeniedf(format string, args ...any) error {
	return rpcError(http.StatusForbidden, "PermissionDenied", fmt.Sprintf(format, args...))
}

// Unimplementedf refuses what is not supported.
func Unimplementedf(format string, args ...any) error {
	return rpcError(http.StatusNotImplemented, "Unimplemented", fmt.Sprintf(format, args...))
}

// Unknownf returns an error to which Swarm gives no code of its own.
func Unknownf(format string, args ...any) error {
	return rpcError(http.StatusInternalServerError, "Unknown", fmt.Sprintf(format, args...))
}

func rpcError(status int, code, text string) error {
	return &Error{status, "rpc error: code = " + code + " desc = " + text}
}

// ErrOutOfSequence refuses an update that is based on an old version of its object.
var ErrOutOfSequence = Unknownf("update out of sequence")

// StatusOf returns the HTTP status and the text with which an error is answered.
func StatusOf(err error) (int, string) {
	var coded interface{ StatusCode() int }
	_, tooOld := errors.AsType[*cluster.FeatureLevelError](err)
	switch {
	case errors.As(err, &coded):
		return coded.StatusCode(), err.Error()
	case tooOld:
		return StatusOf(FailedPreconditionf("%v", err))
	case errors.Is(err, cluster.ErrOutOfSequence):
		return StatusOf(ErrOutOfSequence)
	case errors.Is(err, cluster.ErrNameConflict), errors.Is(err, cluster.ErrExists):
		return StatusOf(AlreadyExistsf("%v", err))
	case errors.Is(err, cluster.ErrNotExist):
		return StatusOf(NotFoundf("%v", err))
	case errors.Is(err, context.DeadlineExceeded):
		text := "the managers did not answer in time"
		if detail := plainTimeout(err); detail != plainTimeout(context.DeadlineExceeded) {
			text += " (" + detail + ")"
		}
		return http.StatusInternalServerError,
			text + "; if you asked for a change, check whether it was made before you try again"
	}
	return http.StatusInternalServerError, err.Error()
}

// OwnTimeout keeps [StatusOf] from blaming the managers for a timeout. It is for operations whose errors state their
// own outcome. Other errors are returned as they are.
func OwnTimeout(err error) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	status, _ := StatusOf(err)
	return &Error{status, plainTimeout(err)}
}

func plainTimeout(err error) string {
	return strings.ReplaceAll(err.Error(), context.DeadlineExceeded.Error(), "timed out")
}

// WriteError answers a request with an error.
func WriteError(w http.ResponseWriter, err error) {
	status, text := StatusOf(err)
	WriteJSON(w, status, map[string]string{"message": text})
}

// ReadError returns the error that a server answered with. The server is named where the answer has no text.
func ReadError(resp *http.Response, server string) error {
	var answer struct{ Message string }
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxError)).Decode(&answer); err != nil || answer.Message == "" {
		answer.Message = server + " answered " + resp.Status + " and gave no reason; see its log"
	}
	return Errorf(resp.StatusCode, "%s", answer.Message)
}

// maxError bounds the text of an error that is passed on.
const maxError = 1 << 20
