package node

import (
	"context"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

func TestNewNodeWaitsForASlowNetwork(t *testing.T) {
	for _, c := range []struct {
		applied bool
		err     error
		waited  time.Duration
		want    bool
	}{
		{false, nil, 30 * time.Second, true},
		{true, context.DeadlineExceeded, 30 * time.Second, true},
		{false, context.DeadlineExceeded, time.Minute, false},
		{false, engineclient.ErrUnavailable, 0, false},
		{true, nil, time.Second, true},
		{true, nil, 30 * time.Second, false},
	} {
		if got := expectsNetwork(c.applied, c.err, c.waited); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
