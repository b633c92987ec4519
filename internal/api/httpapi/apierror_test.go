package httpapi

import (
	"context"
	"fmt"
	"testing"
)

func TestStatusOfDoesNotRepeatAPlainTimeout(t *testing.T) {
	_, want := StatusOf(context.DeadlineExceeded)
	if _, got := StatusOf(timedOutError{context.DeadlineExceeded}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// timedOutError is a timeout as the store words it.
type timedOutError struct{ cause error }

func (timedOutError) Error() string   { return "timed out" }
func (e timedOutError) Unwrap() error { return e.cause }

func TestStatusOfTimeouts(t *testing.T) {
	const advice = "; if you asked for a change, check whether it was made before you try again"
	late := fmt.Errorf("no leader yet: %w", context.DeadlineExceeded)
	for want, err := range map[string]error{
		"the managers did not answer in time" + advice:                            context.DeadlineExceeded,
		"the managers did not answer in time (no leader yet: timed out)" + advice: late,

		"no leader yet: timed out": OwnTimeout(late),
	} {
		if status, text := StatusOf(err); status != 500 || text != want {
			t.Errorf("got %d %q, want 500 %q", status, text, want)
		}
	}
}
