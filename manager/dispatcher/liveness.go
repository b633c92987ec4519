package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// This file implements failure detection. A node's silence is the time since its last message. A short silence makes
// the node suspect, so that new connections avoid it. A longer one marks it Down, so that its tasks are replaced.
// timing.go has both limits, and overload.go extends the wait in a mass silence, when many nodes are silent at once.

// minCheckInterval is the shortest time between two checks. In a large cluster, one check covers many nodes.
const minCheckInterval = 25 * time.Millisecond

// Former is the previous leader's node. Raft knows when the node was last heard, so its silence counts from then, not
// only from the start of the new term. The zero value means that there is none.
type Former struct {
	NodeID string
	Heard  time.Time
}

// asOf returns the former leader with the time from which its silence counts. The node always gets a full period to
// find the new leader. It gets the whole limit if it was last heard too long ago: there was no leader to hear it.
func (f Former) asOf(now time.Time, period time.Duration) Former {
	if now.Sub(f.Heard) > missedLimit*period {
		return Former{}
	}
	f.Heard = later(f.Heard, now.Add(-(missedLimit-1)*period))
	return f
}

// watchLiveness checks all nodes for missing heartbeats until ctx ends.
func (d *Dispatcher) watchLiveness(ctx context.Context) error {
	t := d.currentTiming()
	checked, listed, due := time.Now(), time.Now(), time.Now()
	sessions := d.cfg.Counters.Sessions.Load()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-d.periodChanged:
			t = d.currentTiming()
		case <-timer.C:
			now := time.Now()
			d.overload.observeLag(now, now.Sub(due))
			if now.Sub(checked) > t.suspectAfter() {
				// This machine slept or was overloaded. Heartbeats may have been sent and not read.
				d.resetHeartbeatTimers(now)
			}
			if now.Sub(listed) >= t.period-t.period/(2*heartbeatsPerPeriod) { // the last check may have been late
				d.updateManagers()
				d.followClusterSize()
				total := d.cfg.Counters.Sessions.Load()
				d.overload.observeArrivals(now, total-sessions)
				d.extendReturn(now, total-sessions)
				listed, sessions = now, total
			}
			d.checkLiveness(ctx, now)
			checked = time.Now()
		}
		wait := d.nextLivenessCheck(time.Now())
		due = time.Now().Add(wait)
		timer.Reset(wait)
	}
}

// nextLivenessCheck returns how long to wait until the next check: until the first node becomes suspect or Down if it
// stays silent. The wait is shorter while a suspect node may return. It is never longer than one heartbeat, so that
// watchLiveness notices when this machine slept.
func (d *Dispatcher) nextLivenessCheck(now time.Time) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := now.Add(pacing.UntilBeat(d.timing.period / heartbeatsPerPeriod))
	soon := now.Add(d.timing.period / (2 * heartbeatsPerPeriod))
	for n := range d.cfg.Store.Snapshot().Nodes() {
		if n.Failed() && d.sessions[n.ID] == nil {
			continue
		}
		if (d.mesh.suspects[n.ID] || n.Status.State != swarm.NodeStateReady) && soon.Before(next) {
			next = soon
		}
		last := d.lastHeardLocked(n.ID)
		for _, limit := range [2]time.Duration{d.timing.suspectAfter(), d.overload.downAfter(d.timing)} {
			if at := last.Add(limit + time.Millisecond); at.After(now) && at.Before(next) {
				next = at
			}
		}
	}
	return max(next.Sub(now), minCheckInterval, meshPause(d.timing.nodes)/4)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// resetHeartbeatTimers counts the silence of all nodes from now on.
func (d *Dispatcher) resetHeartbeatTimers(now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.resetHeartbeatTimersLocked(now)
}

func (d *Dispatcher) resetHeartbeatTimersLocked(now time.Time) {
	d.countedFrom, d.former = now, Former{}
}

// countSilentLocked counts the ready nodes that are silent.
func (d *Dispatcher) countSilentLocked(snap *cluster.Snapshot, now time.Time) {
	var count cluster.SilenceCount
	for n := range snap.Nodes() {
		if n.Status.State == swarm.NodeStateReady {
			last := later(d.lastHeardLocked(n.ID), d.cfg.Keepalive(n.ID))
			count.Add(n.ID == d.cfg.NodeID, now.Sub(last) > d.timing.suspectAfter())
		}
	}
	d.silent = count.Silent
	if d.overload.observeSilence(now, count, d.timing) {
		d.cfg.Logger.Warn("many nodes unreachable; heartbeat timeout extended",
			"silent", count.Silent, "nodes", count.Nodes, "limit", cluster.MassSilenceFactor*d.timing.downAfter(),
			"todo", "unless those nodes were stopped, check this manager's network and load")
	}
}

// downAfterLocked returns the silence after which a node is Down and its tasks are replaced. A mass silence does not
// excuse the former leader if it was not heard in this term: its failure is the likely cause. This manager's own node
// is up, so it gets as long for its first session: its daemon may be starting on a slow machine.
func (d *Dispatcher) downAfterLocked(nodeID string, now time.Time) time.Duration {
	isFailedLeader := nodeID == d.former.NodeID && d.heard[nodeID].IsZero()
	isExcused := d.overload.massSilence(now, d.timing) && !isFailedLeader
	isStarting := nodeID == d.cfg.NodeID && d.sessions[nodeID] == nil && d.heard[nodeID].IsZero()
	if isExcused || isStarting {
		return cluster.MassSilenceFactor * d.timing.downAfter()
	}
	return d.overload.downAfter(d.timing)
}

// checkLiveness marks unreachable nodes as suspect or Down.
func (d *Dispatcher) checkLiveness(ctx context.Context, now time.Time) {
	type lostNode struct {
		node       *cluster.Node
		silent     time.Duration
		keepsTasks bool
	}
	var lost []lostNode
	var changes []cluster.Change
	d.mu.Lock()
	snap := d.cfg.Store.Snapshot()
	d.countSilentLocked(snap, now)
	d.rejoinWait.observe(snap, now)
	for n := range snap.Nodes() {
		silent, s := now.Sub(d.lastHeardLocked(n.ID)), d.sessions[n.ID]
		if n.Failed() && s == nil {
			continue
		}
		sinceKeepalive, limit := now.Sub(d.cfg.Keepalive(n.ID)), d.downAfterLocked(n.ID, now)
		d.mesh.setSuspect(n.ID, silent > d.timing.suspectAfter())
		d.mesh.setKeptAlive(snap, n.ID, sinceKeepalive <= d.timing.suspectAfter())
		containersRun := sinceKeepalive <= limit
		keepaliveEnded := n.DaemonStopped() && !containersRun
		mayGoDown := n.Status.State == swarm.NodeStateReady || keepaliveEnded || d.rejoinWait.givesUp(n, now)
		switch {
		case mayGoDown && silent > limit:
			status := n.Status
			status.State, status.Message = swarm.NodeStateDown, "heartbeat failure"
			if containersRun {
				status.Message = cluster.DaemonStoppedMessage
			}
			d.goingDown.Store(n.ID, nil)
			if d.mayStillBootLocked(n) {
				// Unlike a patch, an update fails if the node has just returned with a new description.
				booting := *n
				booting.Description = cluster.WithRestarting(n.Description, true)
				changes = append(changes, cluster.UpdateOf(&booting))
			}
			changes = append(changes, cluster.PatchNode(n.ID, cluster.NodePatch{Status: &status}))
			lost = append(lost, lostNode{n, silent, containersRun})
			if s != nil {
				s.end(fmt.Errorf("node %s: no heartbeat for %s", n.ID, silent.Round(time.Millisecond)))
			}
		case n.Status.State != swarm.NodeStateReady && s != nil && silent <= d.timing.suspectAfter():
			// The node returned at the moment in which it was marked Down.
			status := s.status()
			changes = append(changes, cluster.PatchNode(n.ID, cluster.NodePatch{Status: &status}))
		}
	}
	if d.mesh.marked() > 0 {
		pacing.Send(d.meshChanged)
	}
	if len(d.drains) > 0 {
		pacing.Send(d.drainsChanged) // a drain does not wait for unreachable nodes
	}
	d.mu.Unlock()
	if len(changes) == 0 {
		return
	}
	defer d.goingDown.Clear()
	if _, err := d.cfg.Store.Propose(ctx, &cluster.Txn{Time: now, Changes: changes}); err != nil {
		// If a node was removed or changed meanwhile, the next check saves the status of the others.
		if ctx.Err() != nil || errors.Is(err, cluster.ErrNotExist) || cluster.Retryable(err) {
			return
		}
		if log, lasting := d.storeStatusFailure.Failed(now, ""); log {
			d.cfg.Logger.Warn("cannot save node status; retrying",
				"nodes", len(changes), "since", lasting.Round(time.Second), "err", err,
				"effect", "'miniswarm node ls' is out of date, and replicas of failed nodes do not move yet",
				"todo", "if this persists, run 'miniswarm doctor' on this manager")
		}
		return
	}
	d.storeStatusFailure.Recovered(now)
	for _, l := range lost {
		if l.keepsTasks {
			d.cfg.Logger.Info("node's daemon has stopped", "node", l.node.ID, "hostname", l.node.Description.Hostname,
				"effect", "its tasks stay for up to a minute")
			continue
		}
		d.cfg.Counters.Lost.Add(1)
		d.cfg.Logger.Info("node is down",
			"node", l.node.ID, "hostname", l.node.Description.Hostname, "silent", l.silent.Round(time.Millisecond),
			"effect", "its replicas move to other nodes where possible",
			"todo", "unless you stopped it, check that machine, its miniswarm daemon and its network")
	}
}

// storeLeave marks a node as Down because it has left. It always returns an error, which ends the connection.
func (d *Dispatcher) storeLeave(ctx context.Context, nodeID, instance string) error {
	n := d.cfg.Store.Snapshot().Node(nodeID)
	if n == nil || n.Instance != instance { // a clone must not end the tasks of the machine that runs them
		return explainedError{errors.New("a removed or duplicate node has left the cluster")}
	}
	status := swarm.NodeStatus{State: swarm.NodeStateDown, Message: cluster.NodeLeftMessage, Addr: n.Status.Addr}
	change := cluster.PatchNode(nodeID, cluster.NodePatch{Status: &status})
	_, err := d.cfg.Store.Propose(ctx, &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{change}})
	return explainedError{errors.Join(errors.New(cluster.NodeLeftMessage), err)}
}

// lastHeardLocked returns when the node was last heard. A node that was not heard in this term counts as heard when all
// nodes should have returned; for the former leader's node it is when raft last heard the node.
func (d *Dispatcher) lastHeardLocked(nodeID string) time.Time {
	last := d.countedFrom
	heard, known := d.heard[nodeID]
	switch {
	case d.waiting[nodeID] > 0:
		return time.Now()
	case d.former.NodeID == nodeID:
		last = d.former.Heard
	case !known:
		heard = d.returnedBy
	}
	last = later(last, heard)
	if s := d.sessions[nodeID]; s != nil {
		last = later(last, s.lastHeard())
	}
	return last
}
