package node

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/manager/identity"
)

func TestRejoinThatTimesOutSaysSo(t *testing.T) {
	if err := explainNoResponse(context.DeadlineExceeded); !strings.HasPrefix(err.Error(), "timed out; check") {
		t.Error(err)
	}
}

func TestFailedJoinHasOneNextStep(t *testing.T) {
	id := identity.Identity{NodeID: "n1", Role: identity.Manager}
	removed := &identity.StatusError{Status: http.StatusNotFound, Message: "unknown node"}
	for cause, want := range map[error]string{
		errors.New("no answer"): "'miniswarm node rm --force n1'. Then join again",

		removed: "during the join, for example by 'miniswarm node rm'; run the command again",
	} {
		if err := joinFailed(id, cause); !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%v, want %q at the end", err, want)
		}
	}
}

func TestInterruptedRejoinHasAdviceForItsCause(t *testing.T) {
	for cause, want := range map[error]string{
		errLeaving:    "'miniswarm join'",
		errRecovering: "needs no rejoin",
		errMoved:      "'miniswarm doctor'",
		errRejoining:  "wait a moment",
	} {
		if err := (&membership{err: cause}).interrupted(); !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestRemovedNodeAdmitsAFailedCleanUp(t *testing.T) {
	removed := errors.New("removed")
	if got := cleanUpResult(removed); !strings.Contains(got, "were stopped") {
		t.Error(got)
	}
	if got := cleanUpResult(errors.Join(removed, errNotCleanedUp)); !strings.Contains(got, "not all") {
		t.Error(got)
	}
}
