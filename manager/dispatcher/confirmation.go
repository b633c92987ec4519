package dispatcher

import (
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// Nodes report only changes, so a task on an unreachable node stays RUNNING after a crash. This file tracks until when
// the stored states of a node's tasks are confirmed: by a heartbeat before which all reports are stored.

// catchUpTime is how long a node gets to deliver its backlog of reports, in a new session or after a stall.
const catchUpTime = time.Second

// confirmation is a session's state for that. Only the reader uses the fields that are not atomic.
type confirmation struct {
	interval  atomic.Int64 // between heartbeats, as the node was told
	requested atomic.Bool  // the node was asked for an extra heartbeat

	lastHeartbeat, caughtUpAt time.Time
	lastReport                uint64
	// pending is when a heartbeat arrived that counts once pendingReport is stored.
	pending       time.Time
	pendingReport uint64
}

// confirmTasks handles a heartbeat.
func (s *session) confirmTasks(now time.Time) {
	c := &s.confirmation
	c.requested.Store(false)
	isLate := now.Sub(c.lastHeartbeat) > missedLimit*time.Duration(c.interval.Load())
	if hadCaughtUp := !c.lastHeartbeat.Before(c.caughtUpAt); isLate && hadCaughtUp {
		c.caughtUpAt = now.Add(catchUpTime) // it may have been sent long ago
	}
	c.lastHeartbeat = now
	if now.Before(c.caughtUpAt) {
		return
	}
	if c.pending.IsZero() {
		c.pending, c.pendingReport = now, c.lastReport
	}
	if s.reportsStored.Load() >= c.pendingReport {
		s.d.confirmed.Store(s.nodeID, c.pending)
		c.pending = time.Time{}
	}
}

// Confirmed returns a function that tells until when a node has confirmed the states of its tasks, in any snapshot that
// is taken after this call. The time is zero if it has not in this term. If it is before wanted, the node is asked for
// a heartbeat, so that a caller that polls need not wait for a long heartbeat period.
func (d *Dispatcher) Confirmed() func(nodeID string, wanted time.Time) time.Time {
	until := make(map[string]time.Time)
	for id, at := range d.confirmed.Range {
		until[id.(string)] = at.(time.Time)
	}
	return func(nodeID string, wanted time.Time) time.Time {
		if until[nodeID].Before(wanted) {
			d.requestHeartbeat(nodeID)
		}
		return until[nodeID]
	}
}

func (d *Dispatcher) requestHeartbeat(nodeID string) {
	d.mu.Lock()
	s := d.sessions[nodeID]
	d.mu.Unlock()
	if s != nil && !s.confirmation.requested.Swap(true) {
		s.request(protocol.ToAgent{SendHeartbeat: true})
	}
}
