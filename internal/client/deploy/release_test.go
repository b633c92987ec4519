package deploy

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
)

func TestOnlyAWaitThatHasEndedKnowsTheOutcome(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	expired, cancel := context.WithTimeoutCause(t.Context(), 0, timeout.ErrExpired)
	defer cancel()
	broken := errors.New("broken")
	unknown := api.ReleaseReport{State: cluster.ReleaseInterrupted}
	for name, c := range map[string]struct {
		ctx      context.Context
		err      error
		detached bool
		want     api.ReleaseReport
	}{
		"waited":   {t.Context(), nil, false, api.ReleaseReport{State: cluster.ReleaseSucceeded}},
		"detached": {t.Context(), nil, true, unknown},
		"refused":  {t.Context(), broken, true, api.ReleaseReport{State: cluster.ReleaseFailed, Reason: "broken"}},
		"Ctrl-C":   {canceled, broken, false, unknown},
		"timeout": {
			expired, timeout.ErrExpired, false,
			api.ReleaseReport{State: cluster.ReleaseFailed, Reason: "timed out"},
		},
	} {
		if got := outcomeOf(c.ctx, c.err, c.detached); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
