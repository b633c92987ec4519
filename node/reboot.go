package node

import (
	"context"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/systemd"
)

// restartAnnouncementTimeout is how long a stopping daemon waits for the leader. It allows for an election.
const restartAnnouncementTimeout = 5 * time.Second

// announceRestart tells the leader that the stopping daemon will probably be back soon. A signal does not say whether
// a reboot, an upgrade or nothing will follow. Waiting in vain costs minutes, but a needless failover starts
// replicas empty, so every stop counts as a restart unless the machine is known to be powering off.
func (n *Node) announceRestart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, restartAnnouncementTimeout)
	defer cancel()
	m := n.current()
	if m == nil || systemd.PoweringOff(ctx) {
		return
	}
	if !systemd.Rebooting(ctx) && !m.encryptsInDaemon() {
		var starting sync.WaitGroup // an unreachable manager must not use up the time of the other announcement
		defer starting.Wait()
		starting.Go(func() { m.agent.StartKeepalives(ctx, m.otherManagers()) })
	}
	if err := m.agent.AnnounceRestart(ctx); err != nil {
		n.cfg.Logger.Warn("cannot announce the restart; replicas that are not pinned may start empty", "err", err,
			"todo", "unless the whole cluster is stopping, start the daemon again at once")
	}
}

// encryptsInDaemon reports whether some traffic ends with the daemon, because the kernel has no WireGuard.
func (m *membership) encryptsInDaemon() bool {
	if m.mesh == nil {
		return false
	}
	tunnel := m.mesh.Stats().Tunnel
	return tunnel.Port != 0 && !tunnel.InKernel
}
