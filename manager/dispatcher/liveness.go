package dispatcher

import (
	"context"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// suspectAfterLocked returns the silence after which nodes open no new connections to a silent node's replicas.
func (d *Dispatcher) suspectAfterLocked() time.Duration {
	return missedLimit * d.period / heartbeatsPerPeriod
}

// downAfterLocked returns the silence after which a node is Down and its tasks are replaced.
func (d *Dispatcher) downAfterLocked() time.Duration { return missedLimit * d.period }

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
	period := d.currentPeriod()
	checked, listed := time.Now(), time.Now()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-d.periodChanged:
			period = d.currentPeriod()
		case <-timer.C:
			now := time.Now()
			if now.Sub(checked) > missedLimit*period/heartbeatsPerPeriod {
				// This machine slept or was overloaded. Heartbeats may have been sent and not read.
				d.resetHeartbeatTimers(now)
			}
			if now.Sub(listed) >= period {
				d.updateManagers()
				listed = now
			}
			d.checkLiveness(ctx, now)
			checked = time.Now()
		}
		timer.Reset(d.nextLivenessCheck(time.Now()))
	}
}

// nextLivenessCheck returns how long to wait until the next check: until the first node becomes suspect or Down if it
// stays silent. The wait is shorter while a suspect node may return. It is never longer than one heartbeat, so that
// watchLiveness notices when this machine slept.
func (d *Dispatcher) nextLivenessCheck(now time.Time) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := now.Add(d.period / heartbeatsPerPeriod)
	soon := now.Add(d.period / (2 * heartbeatsPerPeriod))
	for n := range d.cfg.Store.Snapshot().Nodes() {
		if n.Status.State == swarm.NodeStateDown && d.sessions[n.ID] == nil {
			continue
		}
		if (d.mesh.suspects[n.ID] || n.Status.State != swarm.NodeStateReady) && soon.Before(next) {
			next = soon
		}
		last := d.lastHeardLocked(n.ID)
		for _, limit := range [2]time.Duration{d.suspectAfterLocked(), d.downAfterLocked()} {
			if at := last.Add(limit + time.Millisecond); at.After(now) && at.Before(next) {
				next = at
			}
		}
	}
	return max(next.Sub(now), minCheckInterval)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (d *Dispatcher) currentPeriod() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.period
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

// checkLiveness marks silent nodes as suspect or Down.
func (d *Dispatcher) checkLiveness(ctx context.Context, now time.Time) {
	type lostNode struct {
		node   *cluster.Node
		silent time.Duration
	}
	var lost []lostNode
	var changes []cluster.Change
	d.mu.Lock()
	snap := d.cfg.Store.Snapshot()
	for n := range snap.Nodes() {
		silent, s := now.Sub(d.lastHeardLocked(n.ID)), d.sessions[n.ID]
		if n.Status.State == swarm.NodeStateDown && s == nil {
			continue
		}
		d.mesh.setSuspect(n.ID, silent > d.suspectAfterLocked())
		switch {
		case n.Status.State == swarm.NodeStateReady && silent > d.downAfterLocked():
			status := n.Status
			status.State, status.Message = swarm.NodeStateDown, "heartbeat failure"
			changes = append(changes, cluster.PatchNode(n.ID, cluster.NodePatch{Status: &status}))
			lost = append(lost, lostNode{n, silent})
			if s != nil {
				s.end(fmt.Errorf("node %s: no heartbeat for %s", n.ID, silent.Round(time.Millisecond)))
			}
		case n.Status.State != swarm.NodeStateReady && s != nil && silent <= d.suspectAfterLocked():
			// The node returned at the moment in which it was marked Down.
			status := swarm.NodeStatus{State: swarm.NodeStateReady, Addr: s.addr}
			changes = append(changes, cluster.PatchNode(n.ID, cluster.NodePatch{Status: &status}))
		}
	}
	if d.mesh.changed() {
		notify(d.meshChanged)
	}
	if len(d.drains) > 0 {
		notify(d.drainsChanged) // a drain does not wait for silent nodes
	}
	d.mu.Unlock()
	if len(changes) == 0 {
		return
	}
	if _, err := d.cfg.Store.Propose(ctx, &cluster.Txn{Time: now, Changes: changes}); err != nil {
		if ctx.Err() != nil {
			return
		}
		if log, lasting := d.storeStatusFailure.Failed(now, ""); log {
			d.cfg.Logger.Warn("store node status failed; retrying",
				"nodes", len(changes), "since", lasting.Round(time.Second), "err", err)
		}
		return
	}
	d.storeStatusFailure.Recovered(now)
	d.cfg.Counters.Lost.Add(uint64(len(lost)))
	for _, l := range lost {
		d.cfg.Logger.Info("node is down",
			"node", l.node.ID, "hostname", l.node.Description.Hostname, "silent", l.silent.Round(time.Millisecond))
	}
}

// lastHeardLocked returns when the node was last heard. A node that was not heard in this term counts as heard at the
// start of the term; for the former leader's node it is when raft last heard the node.
func (d *Dispatcher) lastHeardLocked(nodeID string) time.Time {
	last := d.countedFrom
	if d.former.NodeID == nodeID {
		last = d.former.Heard
	}
	last = later(last, d.heard[nodeID])
	if s := d.sessions[nodeID]; s != nil {
		last = later(last, s.lastHeard())
	}
	return last
}
