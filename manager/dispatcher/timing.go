package dispatcher

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// This file derives heartbeat intervals and failure timeouts from the heartbeat period and the cluster's size. A node's
// silence is the time since its last message. It first makes the node suspect, so that traffic avoids it, and then
// Down.

const (
	// The time between heartbeats grows by heartbeatStep for every nodesPerStep nodes. So the leader never gets more
	// than 3,200 heartbeats a second.
	heartbeatStep = 250 * time.Millisecond
	nodesPerStep  = 800
	// reconnectPerNode is about what a new session costs the leader, most of it for the TLS handshake.
	reconnectPerNode = time.Millisecond
	// sizeStep rounds the number of nodes down, so that agents are not sent new times whenever a node joins.
	sizeStep = 100
)

// timing has the values from which the intervals and timeouts of all sessions derive.
type timing struct {
	period time.Duration // the heartbeat period in the cluster's settings
	nodes  int           // that are not Down, rounded down to sizeStep
}

// heartbeat returns the time between two heartbeats of an agent.
func (t timing) heartbeat() time.Duration {
	interval := t.period / heartbeatsPerPeriod
	if t.nodes < nodesPerStep {
		return max(interval, time.Duration(t.nodes)*heartbeatStep/nodesPerStep)
	}
	return max(interval, time.Duration(1+t.nodes/nodesPerStep)*heartbeatStep)
}

// suspectAfter returns the silence after which nodes open no new connections to an unreachable node's replicas.
func (t timing) suspectAfter() time.Duration { return missedLimit * t.heartbeat() }

// downAfter returns the silence after which a node is Down: three periods, and as much longer as it takes a large
// cluster to suspect the node.
func (t timing) downAfter() time.Duration {
	return t.suspectAfter() + missedLimit*(t.period-t.period/heartbeatsPerPeriod)
}

// reconnectWindow returns the time over which agents spread their requests for new sessions.
func (t timing) reconnectWindow() time.Duration { return time.Duration(t.nodes) * reconnectPerNode }

// preparingDelay returns how long agents hold back reports that nothing waits for.
func (t timing) preparingDelay() time.Duration { return min(t.reconnectWindow()/2, time.Second) }

// ackDelay returns how much longer acknowledgements may take than in a small cluster.
func (t timing) ackDelay() time.Duration { return 4 * meshPause(t.nodes) }

// clusterSize returns the value for timing.nodes.
func clusterSize(snap *cluster.Snapshot) (nodes int) {
	for n := range snap.Nodes() {
		if n.Status.State != swarm.NodeStateDown {
			nodes++
		}
	}
	return nodes - nodes%sizeStep
}

func (d *Dispatcher) currentTiming() timing {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.timing
}

// followClusterSize adapts the times to the number of nodes.
func (d *Dispatcher) followClusterSize() {
	nodes := clusterSize(d.cfg.Store.Snapshot())
	d.mu.Lock()
	defer d.mu.Unlock()
	// Shorter times restart the count of silence, which must not delay the repair after a failure.
	if nodes > d.timing.nodes || d.silent == 0 {
		d.setTimingLocked(timing{d.timing.period, nodes})
	}
}

// setTimingLocked changes the times and wakes the sessions, which tell their agents.
func (d *Dispatcher) setTimingLocked(t timing) {
	if t == d.timing {
		return
	}
	if t.period != d.timing.period || t.heartbeat() < d.timing.heartbeat() {
		// Agents that have not heard of a shorter period yet send their heartbeats too slowly for it.
		d.resetHeartbeatTimersLocked(time.Now())
	}
	d.timing = t
	pacing.Send(d.periodChanged)
	d.wakeAllLocked()
}
