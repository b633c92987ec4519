package transport

import (
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// Another manager may refuse this one's Raft connection with an HTTP error, for example after a demotion. This file
// converts such responses to errors, and rate-limits the warnings about them.

// refusalGrace is how long a refusal must last to be worth a warning. Short ones are normal while a role changes.
const refusalGrace = 10 * time.Second

// statusError is an HTTP error response from a peer.
type statusError struct {
	status int
	reason string
}

func (e *statusError) Error() string { return "the manager answered: " + e.reason }

// Is matches [ErrRemoved] for status 410. Its text is left out: a demoted node is still in the cluster.
func (e *statusError) Is(target error) bool {
	return target == ErrRemoved && e.status == http.StatusGone
}

// responseError converts an HTTP error response to an error.
func responseError(resp *http.Response) error {
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1024))
	return &statusError{resp.StatusCode, apierror.Text(resp.Status, text)}
}

// refusals decides which failed attempts to connect to one peer are logged as warnings.
type refusals struct {
	began, last time.Time // of the first and the latest refusal in a row
	throttle    pacing.Failure
}

// note records a failed attempt. It reports whether to warn, and for how long the peer has refused. A peer that is down
// or starting does not refuse.
func (r *refusals) note(now time.Time, err error) (warn bool, lasting time.Duration) {
	response, ok := errors.AsType[*statusError](err)
	if !ok {
		return false, 0
	}
	switch response.status {
	case http.StatusForbidden, http.StatusConflict, http.StatusMisdirectedRequest:
	default:
		return false, 0
	}
	if now.Sub(r.last) > refusalGrace { // the peer was down in between
		r.began = now
	}
	r.last = now
	if lasting = now.Sub(r.began); lasting >= refusalGrace {
		warn, _ = r.throttle.Failed(now, response.reason)
	}
	return warn, lasting
}
