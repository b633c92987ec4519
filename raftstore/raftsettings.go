package raftstore

import (
	"cmp"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

const (
	// MinKeepEntries is the least number of entries that stay in memory before a snapshot, even if the cluster's
	// LogEntriesForSlowFollowers is lower, as Swarm's default of 500 is. A follower that is behind only by the delay of
	// the network must not need a snapshot.
	MinKeepEntries = 5_000
)

// applySettings follows the raft settings of the cluster object; c may be nil. As in Swarm, ElectionTick and
// HeartbeatTick are displayed but have no effect: the ticks of all managers must agree, so they are constants of the
// program.
func (a *applier) applySettings(c *cluster.Cluster) {
	var every, keep, snapshots uint64
	if c != nil {
		every, keep = c.Spec.Raft.SnapshotInterval, c.Spec.Raft.LogEntriesForSlowFollowers
		if n := c.Spec.Raft.KeepOldSnapshots; n != nil {
			snapshots = *n
		}
	}
	a.snapshots.every = cmp.Or(a.s.cfg.SnapshotEvery, every, uint64(settings.SnapshotInterval.Int(nil)))
	a.s.keepEntries.Store(cmp.Or(a.s.cfg.KeepEntries, max(keep, MinKeepEntries)))
	a.s.keepSnapshots.Store(snapshots)
}
