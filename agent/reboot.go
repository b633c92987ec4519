package agent

import (
	"context"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// announcementInterval is how often a reboot is announced until the leader has stored it. The leader may be changing.
const announcementInterval = 200 * time.Millisecond

// AnnounceReboot tells the leader that this machine will be back soon, so that replicas with implicit data, such as
// anonymous volumes, wait for it. It reports whether the leader stored the announcement before ctx ended. A node
// without such data announces nothing.
func (a *Agent) AnnounceReboot(ctx context.Context) bool {
	if len(a.worker.implicit.Tasks()) == 0 {
		return false
	}
	a.rebooting.Store(true)
	for {
		a.Redescribe()
		if !retry.Sleep(ctx, announcementInterval) {
			return false
		}
		if node, _ := a.node.get(); node != nil && node.Rebooting {
			return true
		}
	}
}
