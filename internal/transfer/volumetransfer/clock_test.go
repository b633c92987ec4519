package volumetransfer

import (
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/clockstep"
)

func TestCopyIsRenewedAfterTheClockIsCorrected(t *testing.T) {
	now := time.Now()
	c := cluster.StandbyCopy{Schedule: "0 3 * * *", Tried: clockstep.By(t, now, 2400*time.Hour)}
	if !due(c, now.Add(time.Minute)) {
		t.Errorf("the copy waits until %v", nextRenewal(c))
	}
}
