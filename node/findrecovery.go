package node

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// This file handles old managers that return after their cluster was recovered on one of its workers. A recovered
// cluster does not announce itself, so the old manager queries the nodes that it knows for their epoch, a number that
// grows with every recovery. If it finds a recovery, it "follows" it: it rejoins as a worker. It must not follow a
// trial restore beside a working cluster. A working cluster marks the trial's node Down, so nodes that were Down are
// not queried. A manager also stays if its log shows that its own cluster has made changes after the recovery.

const (
	// searchPause is the pause between two rounds of queries. It is longer than an election.
	searchPause = 3 * time.Second
	// retrySearchPause is the pause after a failed attempt to follow, which may have restarted the manager.
	retrySearchPause = 15 * time.Second
	// returnTime is how long a manager counts as just returned.
	returnTime = 2 * time.Minute
	// clockSkew is how far the clocks of two nodes are expected to differ.
	clockSkew = time.Second
	// searchWidth is how many nodes are asked at a time.
	searchWidth = 32
)

// recoverySearch is what a manager knows when it looks for a recovery of its cluster.
type recoverySearch struct {
	snap    *cluster.Snapshot
	members []protocol.Member
	epoch   uint64
	opened  time.Time // when the manager started
	// lost says that the manager has no leader, or that another manager has told it that it was removed.
	lost bool
	// removed says that the manager has ended, so it has no cluster to give up.
	removed bool
}

func (lm *localManager) recoverySearch(lost bool) *recoverySearch {
	epoch, _ := lm.store.Epoch()
	return &recoverySearch{
		snap: lm.store.Snapshot(), members: lm.store.Members(), epoch: epoch, opened: lm.opened, lost: lost,
	}
}

// candidates returns the addresses at which the cluster may have been recovered, by node id. Workers do not report a
// cluster port, so they are asked at the given one.
func (s *recoverySearch) candidates(port string, now time.Time) map[string]string {
	addrs := map[string]string{}
	for n := range s.snap.Nodes() {
		down := n.Status.State == swarm.NodeStateDown
		missedSinceReturn := down && n.UpdatedAt.After(s.opened) && now.Sub(s.opened) < returnTime
		if n.Status.Addr != "" && (missedSinceReturn || s.lost && !down) {
			addrs[n.ID] = net.JoinHostPort(n.Status.Addr, port)
		}
	}
	for _, m := range s.members {
		if s.lost {
			addrs[m.NodeID] = m.Addr
		}
	}
	return addrs
}

// follows reports whether the manager gives up its cluster for the one with that epoch.
func (s *recoverySearch) follows(epoch uint64) bool {
	recovered := cluster.EpochTime(epoch)
	return epoch > s.epoch && (s.lost || recovered.Before(s.opened)) && (s.removed || !s.workedAfter(recovered))
}

// workedAfter reports whether the manager's cluster has changed a node, a service or a task after the recovery. What
// it does around this manager's return does not count: the other managers may have returned a little earlier.
func (s *recoverySearch) workedAfter(recovered time.Time) (worked bool) {
	note := func(m swarm.Meta) {
		for _, at := range []time.Time{m.CreatedAt, m.UpdatedAt} {
			onReturn := recovered.Before(s.opened) && at.Sub(s.opened).Abs() < returnTime
			worked = worked || at.After(recovered.Add(clockSkew)) && !onReturn
		}
	}
	for n := range s.snap.Nodes() {
		note(n.Meta)
	}
	for svc := range s.snap.Services() {
		note(svc.Meta)
	}
	for t := range s.snap.Tasks() {
		note(t.Meta)
	}
	return worked
}

// followRecoveries makes a worker of this manager when it finds that its cluster was recovered without it. It returns
// when ctx ends.
func (n *Node) followRecoveries(ctx context.Context) {
	for pause := searchPause; ; {
		if !retry.Sleep(ctx, pause) {
			return
		}
		pause = searchPause
		m := n.current()
		if m == nil || m.locked {
			continue
		}
		if addr := m.findRecovery(ctx); addr != "" && n.current() == m {
			if err := n.rejoin(ctx, m, addr); err != nil && ctx.Err() == nil {
				n.cfg.Logger.Warn("cannot join the recovered cluster", "addr", addr, "err", err,
					"todo", "the daemon retries; if this persists, see docs/recovery.md, Old managers that return")
				pause = retrySearchPause
			}
		}
	}
}

// findRecovery returns the address of the manager that has recovered this manager's cluster, or "".
func (m *membership) findRecovery(ctx context.Context) string {
	if m.agent.Status().Leader != "" {
		m.removed.Store(nil)
	}
	search := m.removed.Load()
	if lm := m.manager(); lm != nil {
		_, loaded := lm.store.Epoch()
		_, withoutLeader, hadLeader := lm.store.Stale()
		if !loaded || time.Since(lm.opened) < searchPause/2 { // the manager has yet to hear from the others
			return ""
		}
		search = lm.recoverySearch(!hadLeader || withoutLeader > searchPause)
	}
	if search == nil {
		return ""
	}
	_, port, _ := net.SplitHostPort(m.state.AdvertiseAddr)
	return m.askForRecovery(ctx, search, search.candidates(port, time.Now()))
}

// askForRecovery returns that of the addresses, by node id, which has a recovery to follow, or "".
func (m *membership) askForRecovery(ctx context.Context, search *recoverySearch, addrs map[string]string) string {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var found atomic.Value
	var asking errgroup.Group
	asking.SetLimit(searchWidth)
	for id, addr := range addrs {
		if addr == m.state.AdvertiseAddr {
			continue
		}
		asking.Go(func() error {
			ctx, done := context.WithTimeout(ctx, searchPause)
			defer done()
			if epoch, err := m.node.askEpoch(ctx, id, addr); err == nil && search.follows(epoch) {
				found.Store(addr)
				cancel()
			}
			return nil
		})
	}
	_ = asking.Wait()
	addr, _ := found.Load().(string)
	return addr
}
