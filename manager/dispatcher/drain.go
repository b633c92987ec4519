package dispatcher

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// This file implements connection draining for zero-downtime updates and other planned stops. A mesh is one numbered
// version of the routing table, which each node acknowledges once it has applied it.

// drain delays the stop of a replica until every node sends new connections elsewhere, and the reverse proxies have
// finished their requests to it.
type drain struct {
	nodeID    string // the node that runs the replica
	serviceID string
	seq       uint64    // a mesh that sends no new connections to the replica; 0 until there is one
	deadline  time.Time // when the replica may stop without all acknowledgements; zero while the drain is early
	limit     time.Time // when the replica may stop with open requests; zero while the drain is early
	release   time.Time // when the replica may stop; zero until every node has acknowledged
	overdue   bool      // requests were still open at limit
	notified  bool      // the node's session was woken after release
}

// early reports whether the replica is not to stop yet, see earlydrain.go.
func (dr *drain) early() bool { return dr.deadline.IsZero() }

// drained reports whether a running task may be told to stop now. If not, it begins to drain the task, and the session
// of the task's node is woken when the task may stop.
func (d *Dispatcher) drained(t *cluster.Task) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	dr := d.drains[t.ID]
	if dr == nil {
		if !hasMeshAddress(t) {
			return true
		}
		dr = &drain{nodeID: t.NodeID, serviceID: t.ServiceID}
		d.drains[t.ID] = dr
	}
	if dr.early() {
		dr.deadline = now.Add(d.cfg.AckTimeout + d.timing.ackDelay())
		dr.limit = now.Add(domain.FinishLimit)
		if protocol.Unhealthy(t.Status) {
			dr.limit = now // its requests may never end
		}
		pacing.Send(d.drainsChanged)
	}
	return !dr.release.IsZero() && !now.Before(dr.release)
}

// watchDrains releases drained tasks when acknowledgements arrive or time passes, until ctx ends. Acknowledgements that
// arrive together are handled in one pass.
func (d *Dispatcher) watchDrains(ctx context.Context) error {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-d.drainsChanged:
		case <-timer.C:
		}
		if at := d.releaseDrained(time.Now()); !at.IsZero() {
			timer.Reset(time.Until(at))
		}
	}
}

// releaseDrained wakes the sessions of tasks that may stop now. It returns when to call it again; zero means not before
// something changes.
func (d *Dispatcher) releaseDrained(now time.Time) (next time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var needed uint64 // the oldest mesh that a drain waits for
	for id, dr := range d.drains {
		if dr.seq == 0 && !d.mesh.serves(dr.serviceID, id) {
			dr.seq = d.mesh.ackSeq
		}
		if dr.release.IsZero() && dr.seq != 0 && (needed == 0 || dr.seq < needed) {
			needed = dr.seq
		}
	}
	acked, slowest, timedOut := uint64(0), "", 0
	services := map[string]bool{} // of the tasks that timed out
	if needed != 0 {
		acked, slowest = d.ackedByAllLocked(now, needed)
	}
	busyUntil := d.busyUntilLocked(now)
	for id, dr := range d.drains {
		until, busy := busyUntil[id]
		if atLimit := !dr.early() && !now.Before(dr.limit); busy && atLimit {
			busy, dr.overdue = false, dr.overdue || dr.release.IsZero()
		}
		if dr.release.IsZero() && !busy {
			switch {
			case dr.seq != 0 && acked >= dr.seq:
				dr.release = now.Add(d.cfg.Linger)
			case !dr.early() && !now.Before(dr.deadline):
				dr.release = now
				timedOut++
				services[dr.serviceID] = true
			}
		}
		at := dr.release
		switch {
		case dr.early():
			continue
		case at.IsZero() && busy:
			at = slices.MinFunc([]time.Time{until, dr.limit}, time.Time.Compare)
		case at.IsZero():
			at = dr.deadline
		case dr.notified:
			continue
		case !now.Before(at):
			dr.notified = true
			d.wakeLocked(dr.nodeID)
			continue
		}
		if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	if timedOut > 0 {
		d.cfg.Logger.Warn("node may route to stopping tasks",
			"tasks", timedOut, "node", slowest, "mesh", d.mesh.ackSeq, "acknowledged", acked,
			"services", slices.Sorted(maps.Keys(services)),
			"effect", "some requests through that node may fail",
			"todo", "check that node's load: it is slow to update its routes "+
				"(mesh= is the newest version of the routes, acknowledged= the version that the node has)")
	}
	return next
}

// ackedByAllLocked returns the newest mesh number that all nodes have acknowledged, and the node that is furthest
// behind. A node without a session still routes by an older mesh: its session broke, or has not begun under a new
// leader. Unreachable nodes and nodes without a data plane do not count. The search ends at the first node that lacks
// mesh number needed, because no drain can end then.
func (d *Dispatcher) ackedByAllLocked(now time.Time, needed uint64) (least uint64, slowest string) {
	least = d.mesh.ackSeq
	for n := range d.cfg.Store.Snapshot().Nodes() {
		if n.Status.State != swarm.NodeStateReady || now.Sub(d.lastHeardLocked(n.ID)) >= d.timing.suspectAfter() {
			continue
		}
		switch s := d.sessions[n.ID]; {
		case s == nil:
			return 0, n.ID
		case s.dataPlane:
			if acked := s.meshAcked.Load(); acked < least {
				least, slowest = acked, n.ID
			}
		}
		if least < needed {
			break
		}
	}
	// Only an acknowledgement of the slowest node can change the result, so those of other nodes wake nobody.
	if s := d.sessions[slowest]; s != nil {
		if s.ackAwaited.Store(true); s.meshAcked.Load() != least {
			pacing.Send(d.drainsChanged)
		}
	}
	return least, slowest
}
