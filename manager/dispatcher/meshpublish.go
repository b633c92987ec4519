package dispatcher

import (
	"context"
	"fmt"
	"time"
)

// pausePerSession is a few times what it costs the leader to send one node an update and to read its acknowledgement.
const pausePerSession = 100 * time.Microsecond

// meshPause returns the least time between two updates of the routing table. Small clusters have no pause.
func meshPause(sessions int) time.Duration {
	return (time.Duration(sessions) * pausePerSession).Truncate(time.Millisecond)
}

// publishMeshes turns changes into updates of the routing table until ctx ends. The pause follows an update, so a
// single change is sent at once, and all changes during the pause wake the sessions once.
func (d *Dispatcher) publishMeshes(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-d.meshChanged:
		}
		if pause := meshPause(d.publishMesh()); pause > 0 {
			select {
			case <-ctx.Done():
			case <-time.After(pause):
			}
		}
	}
}

// publishMesh makes one update of all changes so far, and returns the number of sessions that it has woken.
func (d *Dispatcher) publishMesh() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	update := d.mesh.advance(d.cfg.Store.Snapshot())
	if update == nil {
		return 0
	}
	d.meshes.Store(d.meshes.Load().with(update, d.mesh.current))
	for _, s := range d.sessions {
		notify(s.meshDue)
	}
	notify(d.drainsChanged)
	return len(d.sessions)
}

// sendMesh brings the node's routing table up to date.
func (s *session) sendMesh() error {
	var messages []*meshMessage
	if h := s.d.meshes.Load(); s.meshSent == 0 {
		messages = h.first(s.meshDigest, s.backendChanges)
	} else {
		messages = h.since(s.meshSent, s.backendChanges)
	}
	for _, m := range messages {
		line, err := m.encode()
		if err != nil {
			return fmt.Errorf("send message to node %s: %w", s.nodeID, err)
		}
		if err := s.sendLine(line); err != nil {
			return err
		}
		s.meshSent = m.Seq
		s.d.cfg.Counters.Meshes.Add(1)
	}
	return nil
}
