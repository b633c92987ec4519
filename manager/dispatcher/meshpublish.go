package dispatcher

import (
	"context"
	"fmt"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// This file batches changes of the routing table (the mesh) and sends them to the nodes' sessions. Every update costs
// the leader time for each node, so it is followed by a pause that grows with the cluster. Changes that are not urgent,
// such as a node that joins, wait longer (meshTable.urgent).

// pausePerSession is a few times what it costs the leader to send one node an update and to read its acknowledgement.
const pausePerSession = 100 * time.Microsecond

// busyPauses is for how many pauses after an update more changes are expected.
const busyPauses = 10

// lazyPauses is how many more pauses an update waits if it is not urgent. While thousands of nodes arrive, an update
// after each pause would take the time that their sessions need to begin. In a rolling update, the end of the old
// replicas is sent together with the start of the new ones.
const lazyPauses = 6

// meshPause returns the least time between two updates of the routing table. Small clusters have no pause.
func meshPause(sessions int) time.Duration {
	return (time.Duration(sessions) * pausePerSession).Truncate(time.Millisecond)
}

// publishMeshes turns changes into updates of the routing table until ctx ends. The pause follows an update, so a
// single change is sent at once, and all changes during the pause wake the sessions once.
func (d *Dispatcher) publishMeshes(ctx context.Context) error {
	var published time.Time
	var pause time.Duration
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-d.meshChanged:
		}
		if since := time.Since(published); since < busyPauses*pause {
			paused := time.After(pause - since)
			if d.waitForUrgent(ctx, max(pause-since, 0)+lazyPauses*pause) {
				d.gatherChanges(pause)
			}
			select {
			case <-ctx.Done():
			case <-paused:
			}
		}
		if woken := d.publishMesh(); woken > 0 {
			published, pause = time.Now(), meshPause(woken)
		}
	}
}

// gatherChanges waits until a step of a rolling update is complete, or until changes stop arriving and no replacement
// is starting, for one pause at most. The changes of a rolling update come in bursts. If the first one were sent alone,
// the others would wait for a whole pause.
func (d *Dispatcher) gatherChanges(pause time.Duration) {
	for limit, quiet := time.After(pause), false; ; {
		d.mu.Lock()
		done := d.mesh.stepComplete() || quiet && len(d.mesh.starting) == 0
		d.mu.Unlock()
		if done {
			return
		}
		select {
		case <-d.meshChanged:
			quiet = false
		case <-time.After(pause / 10):
			quiet = true
		case <-limit:
			return
		}
	}
}

// waitForUrgent waits until a change is urgent. It returns false if limit has passed first.
func (d *Dispatcher) waitForUrgent(ctx context.Context, limit time.Duration) bool {
	for passed := time.After(limit); ; {
		d.mu.Lock()
		urgent := d.mesh.urgent
		d.mu.Unlock()
		if urgent {
			return true
		}
		select {
		case <-d.meshChanged:
		case <-ctx.Done():
			return false
		case <-passed:
			return false
		}
	}
}

// publishMesh makes one update of all changes so far, and returns the number of sessions that it has woken.
func (d *Dispatcher) publishMesh() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	select {
	case <-d.meshChanged: // this update has these changes
	default:
	}
	update := d.mesh.advance(d.cfg.Store.Snapshot())
	if update == nil {
		return 0
	}
	d.trackEarlyDrainsLocked(update)
	d.meshes.Store(d.meshes.Load().with(update, d.mesh.current))
	for _, s := range d.sessions {
		pacing.Send(s.meshDue)
	}
	pacing.Send(d.drainsChanged)
	return len(d.sessions)
}

// sendMesh brings the node's routing table up to date.
func (s *session) sendMesh(ctx context.Context) error {
	var messages []*meshMessage
	if h := s.d.meshes.Load(); s.meshSent == 0 {
		messages = h.first(s.meshDigest)
	} else {
		messages = h.since(s.meshSent)
	}
	for _, m := range messages {
		line, err := m.encode()
		if err != nil {
			return fmt.Errorf("cannot send to node %s: %w; this is a bug in miniswarm, please report it", s.nodeID, err)
		}
		if err := s.reserveInFlight(ctx, m.Seq, len(line)); err != nil {
			return err
		}
		if err := s.sendLine(line); err != nil {
			return err
		}
		s.meshSent = m.Seq
		s.d.cfg.Counters.Meshes.Add(1)
	}
	return nil
}
