package dataplane

import (
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// A handover is the planned replacement or move of a service's only replica. Meanwhile the leader requests a hold:
// nodes make new TCP connections to the service wait, instead of refusing them.

// holds limits how long new connections wait for a service, see [protocol.MeshService.Hold]. The node uses its own
// clock, so that a hold also ends without a leader.
type holds struct {
	byService map[string]hold
	nextEnd   time.Time // zero if nothing is held
}

type hold struct {
	tasks []string // that stop or start
	end   time.Time
}

// update returns the sorted ids of the services that are held now. As for domains, the limit begins again with each
// step of a handover: when the old replica stops, when it is gone, and when the new one starts.
func (h *holds) update(services []protocol.MeshService, now time.Time) (held []string) {
	before := h.byService
	*h = holds{byService: map[string]hold{}}
	for i := range services {
		s := &services[i]
		if !s.Hold {
			continue
		}
		next := hold{end: now.Add(protocol.HandoverLimit)}
		for _, b := range s.Backends {
			if b.Draining {
				next.tasks = append(next.tasks, b.TaskID)
			}
		}
		if old, ok := before[s.ServiceID]; ok && isSameStep(old, next, len(s.Backends)) {
			next.end = old.end
		}
		h.byService[s.ServiceID] = next
		if !now.Before(next.end) {
			continue
		}
		held = append(held, s.ServiceID)
		if h.nextEnd.IsZero() || next.end.Before(h.nextEnd) {
			h.nextEnd = next.end
		}
	}
	slices.Sort(held)
	return held
}

// isSameStep reports whether the handover of a service with that many backends has not advanced since old.
func isSameStep(old, next hold, backends int) bool {
	// A replica that gets traffic only because there is no other is no further step: it may never listen.
	hasFallbackReplica := len(next.tasks) < backends
	return hasFallbackReplica || slices.Equal(old.tasks, next.tasks)
}

// queuedServices returns the ids of the held services that have no running replica.
func queuedServices(services []protocol.MeshService, held []string) (queued []string) {
	for i := range services {
		if s := &services[i]; s.Queue && slices.Contains(held, s.ServiceID) {
			queued = append(queued, s.ServiceID)
		}
	}
	return queued
}

// holdEnds returns a channel that receives when the next hold ends, or nil.
func (s *Syncer) holdEnds() <-chan time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holds.nextEnd.IsZero() {
		return nil
	}
	return time.After(time.Until(s.holds.nextEnd))
}
