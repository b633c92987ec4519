package e2e

import (
	"context"
	"testing"
)

func TestStopFirstWaitsForALongGracePeriod(t *testing.T) {
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "--name", "slow", "--stop-grace-period", "3m", "--env", "DRAIN=70s",
		c.witness+":1")
	old := c.waitRunning(t, "slow", 1)[0]
	ctx, cancel := context.WithTimeout(t.Context(), 2*stepTimeout)
	defer cancel()
	out, err := c.Output(ctx, "vm1", c.binary, "service", "update", "--env-rm=DRAIN", "--stop-grace-period=1s", "slow")
	if err != nil {
		t.Fatal(out, err)
	}
	expectNoOverlap(t, c, old, c.waitRunning(t, "slow", 1)[0])
}
