package loadgen

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
)

// Class names a kind of failure. Statuses without a name of their own are "http 404" and so on.
type Class string

const (
	Refused     Class = "connection refused" // nobody listens there
	Reset       Class = "connection reset"   // the peer's kernel had no such connection, or the peer gave it up
	Closed      Class = "connection closed"  // the peer ended the connection before its response was complete
	Timeout     Class = "timeout"            // no complete response in time; a machine without power looks like this
	Unreachable Class = "unreachable"        // no way to that host or network
	NoSuchHost  Class = "no such host"       // its name is unknown
	WrongAnswer Class = "wrong answer"       // status 200, but not the primes asked for
	Overloaded  Class = "overloaded"         // status 503 from a replica itself: request and response did arrive
	Other       Class = "other"              // see the example in Phase.Examples
)

// wrongResponseError is a 200 with something else in it than the primes of the range.
type wrongResponseError struct{ text string }

func (e *wrongResponseError) Error() string { return e.text }

var errOverloaded = errors.New("the replica answers 503 Service Unavailable")

// statusError is a response with a status other than 200.
type statusError int

func (e statusError) Error() string { return fmt.Sprintf("%d %s", int(e), http.StatusText(int(e))) }

// example returns an error as the results show it.
func example(err error) string {
	return strings.ReplaceAll(err.Error(), context.DeadlineExceeded.Error(), "no answer in time")
}

// classify finds the kind of a request's error.
func classify(err error) Class {
	if _, ok := errors.AsType[*wrongResponseError](err); ok {
		return WrongAnswer
	}
	if status, ok := errors.AsType[statusError](err); ok {
		return Class(fmt.Sprintf("http %d", int(status)))
	}
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
		return NoSuchHost
	}
	for _, known := range []struct {
		cause error
		class Class
	}{
		{errOverloaded, Overloaded},
		{context.DeadlineExceeded, Timeout},
		{os.ErrDeadlineExceeded, Timeout},
		{syscall.ETIMEDOUT, Timeout},
		{syscall.ECONNREFUSED, Refused},
		{syscall.ECONNRESET, Reset},
		{syscall.EPIPE, Reset},
		{syscall.EHOSTUNREACH, Unreachable},
		{syscall.ENETUNREACH, Unreachable},
		{io.EOF, Closed},
		{io.ErrUnexpectedEOF, Closed},
	} {
		if errors.Is(err, known.cause) {
			return known.class
		}
	}
	if maybe, ok := errors.AsType[net.Error](err); ok && maybe.Timeout() {
		return Timeout
	}
	return Other
}
