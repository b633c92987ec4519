package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// announcementInterval is how often a restart is announced until the leader has stored it. The leader may be changing.
const announcementInterval = 200 * time.Millisecond

// AnnounceRestart tells the leader that this node will be back soon, as after a reboot, so that replicas with data
// in anonymous volumes or files wait for it. It returns once the leader has stored the announcement. A node without
// such data announces nothing.
func (a *Agent) AnnounceRestart(ctx context.Context) error {
	if !a.worker.checkForWrites(ctx, a.worker.allRunners()...) {
		return nil
	}
	a.restarting.Store(true)
	for {
		a.Redescribe()
		if !retry.Sleep(ctx, announcementInterval) {
			return fmt.Errorf("no leader has confirmed it: %w", ctx.Err())
		}
		if node, _ := a.node.get(); node != nil && node.Restarting() {
			return nil
		}
	}
}
