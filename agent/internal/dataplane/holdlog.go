package dataplane

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

const (
	// holdMemory is how long a hold is remembered after its end.
	holdMemory = 10 * time.Minute
	// Linux doubles the time between SYNs from firstSYNGap up to lastSYNGap.
	firstSYNGap, lastSYNGap = time.Second, 64 * time.Second
)

// holdLog records recent holds: periods in which this node made new connections to a service wait while its only
// replica was being replaced (see holds.go). The agent uses it to discount health checks that failed because of that
// wait.
type holdLog []holdPeriod

type holdPeriod struct {
	serviceID  string
	networks   []protocol.MeshNetwork
	start, end time.Time // end is zero during the hold
}

// record notes which services are held now.
func (l *holdLog) record(services []protocol.MeshService, held []string, now time.Time) {
	open := map[string]bool{}
	for i, p := range *l {
		switch {
		case !p.end.IsZero():
		case slices.Contains(held, p.serviceID):
			open[p.serviceID] = true
		default:
			(*l)[i].end = now
		}
	}
	*l = slices.DeleteFunc(*l, func(p holdPeriod) bool { return !p.end.IsZero() && now.Sub(p.end) > holdMemory })
	for i := range services {
		if s := &services[i]; s.Hold && !open[s.ServiceID] && slices.Contains(held, s.ServiceID) {
			*l = append(*l, holdPeriod{serviceID: s.ServiceID, networks: s.Networks, start: now})
		}
	}
}

// overlaps reports whether a client may have been waiting between from and to. After a hold, a client still waits until
// it retransmits its SYN, which can double the delay.
func (p holdPeriod) overlaps(from, to time.Time) bool {
	if to.Before(p.start) {
		return false
	}
	if p.end.IsZero() {
		return true // the hold continues
	}
	lastSYN := p.end.Add(min(p.end.Sub(p.start)+firstSYNGap, lastSYNGap))
	return from.Before(lastSYN)
}

// Held reports whether connections to a service other than the task's may have been waiting between from and to, and
// whether such a service shares a network with the task.
func (s *Syncer) Held(t *cluster.Task, from, to time.Time) (anywhere, onNetwork bool) {
	attached := func(n protocol.MeshNetwork) bool {
		return slices.ContainsFunc(t.NetworksAttachments, func(a swarm.NetworkAttachment) bool {
			return a.Network.ID == n.NetworkID
		})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.holdLog {
		if p.serviceID != t.ServiceID && p.overlaps(from, to) {
			anywhere, onNetwork = true, onNetwork || slices.ContainsFunc(p.networks, attached)
		}
	}
	return anywhere, onNetwork
}
