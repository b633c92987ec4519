package node

import (
	"context"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/systemd"
)

// rebootAnnouncementTimeout is how long a reboot waits for the leader. It allows for an election.
const rebootAnnouncementTimeout = 5 * time.Second

// announceReboot tells the leader if the daemon is stopping because its machine reboots.
func (n *Node) announceReboot(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, rebootAnnouncementTimeout)
	defer cancel()
	m := n.current()
	if m == nil || !systemd.Rebooting(ctx) {
		return
	}
	n.cfg.Logger.Info("machine is rebooting", "announced", m.agent.AnnounceReboot(ctx))
}
