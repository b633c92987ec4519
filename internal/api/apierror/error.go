// Package apierror has the error of the API: Docker's status and text, and beside them a reason for programs and advice
// for people. It imports nothing of this module, so every layer can use it. Package httpapi words errors as Swarm does.
package apierror

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// Error says why a request was refused. It is also the body of the response.
type Error struct {
	Status  int    `json:"-"`
	Message string `json:"message"`          // Docker's text, where Docker has one
	Code    string `json:"code,omitempty"`   // of a [Reason]
	Field   string `json:"field,omitempty"`  // the part of the spec that is at fault
	Advice  string `json:"advice,omitempty"` // what to do, in full sentences
	// Values are the parts of the message that programs need. The reason says which they are.
	Values []string `json:"values,omitempty"`
	cause  error
}

func (e *Error) Error() string { return e.Message }
func (e *Error) Unwrap() error { return e.cause }

// StatusCode returns the HTTP status. Docker's own errors have the same method.
func (e *Error) StatusCode() int { return e.Status }

// New returns an error with an HTTP status. It keeps the reason of an error that it quotes.
func New(status int, format string, args ...any) error {
	e := &Error{Status: status, Message: fmt.Sprintf(format, args...)}
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			e.keepReason(err)
		}
	}
	return e
}

func (e *Error) keepReason(err error) {
	if inner, ok := errors.AsType[*Error](err); ok {
		e.Code, e.Field, e.Advice, e.Values = inner.Code, inner.Field, inner.Advice, inner.Values
	}
}

// BadRequest returns an error for a request that is wrong in itself.
func BadRequest(format string, args ...any) error { return New(http.StatusBadRequest, format, args...) }

// Conflict returns an error for a request that contradicts the state of the cluster.
func Conflict(format string, args ...any) error { return New(http.StatusConflict, format, args...) }

// Unavailable returns an error for a request that this node cannot serve now. Docker uses the same status.
func Unavailable(format string, args ...any) error {
	return New(http.StatusServiceUnavailable, format, args...)
}

// Of returns err with its whole text, and with the status and the reason of the errors that it wraps.
func Of(err error) *Error {
	e := &Error{Status: http.StatusInternalServerError, Message: err.Error(), cause: err}
	if coded := (interface{ StatusCode() int })(nil); errors.As(err, &coded) {
		e.Status = coded.StatusCode()
	}
	e.keepReason(err)
	return e
}

// Write responds to a request with an error.
func Write(w http.ResponseWriter, err error) {
	e := Of(err)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(e.Status)
	body := json.NewEncoder(w)
	body.SetEscapeHTML(false) // as Docker does
	_ = body.Encode(e)        // fails only if the client is gone
}

// MaxBody bounds the body of an error.
const MaxBody = 1 << 20

// Read returns the error in the body of a response. If the body has no message, the error has the text fallback.
func Read(status int, body []byte, fallback string) *Error {
	e := &Error{Status: status}
	_ = json.Unmarshal(body, e)
	e.Message = cmp.Or(e.Message, fallback)
	return e
}

// Text returns why another node refuses a request: its message, a body in plain text, or else the status.
func Text(status string, body []byte) string {
	text := string(body)
	if json.Valid(body) {
		text = Read(0, body, "").Message
	}
	return cmp.Or(strings.TrimSpace(WithoutRPCCode(text)), status)
}
