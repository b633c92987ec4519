package ingress

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/ingress/ping"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/beat"
)

// A peer is another node. It is suspect while the leader misses its heartbeats, and dead if its machine has also
// stopped responding to pings. A Kept peer is down, but has replicas without a ready replacement, so it gets traffic
// as long as it responds to pings. This failure detection affects only where this node sends traffic.

const (
	// While no peer is suspect, all peers are pinged every pingAllInterval. A machine that does not respond counts as
	// dead only if it responded before. Peers that have never responded are pinged every pingNewInterval at first,
	// because they may be starting.
	pingAllInterval = 10 * time.Second
	pingNewInterval = time.Second
	// Suspect peers are pinged every suspectInterval, and every lastingSuspectInterval after suspectRounds pings. A
	// machine that is cut off suspects all peers until it is connected again.
	suspectInterval        = 200 * time.Millisecond
	suspectRounds          = 50
	lastingSuspectInterval = time.Second
	// firstResponseRounds is the number of pings in which a suspect peer may respond for the first time.
	firstResponseRounds = 5
)

// deadPeers finds out which suspect peers are dead machines, long before the managers mark them as down. Connections
// to their replicas are then closed at once, so that clients connect again and reach other replicas.
type deadPeers struct {
	m         *Mesh
	responded map[netip.Addr]bool // peers that have responded at least once
	all       []netip.Addr        // peers when all were pinged last
	pinged    time.Time           // when all were pinged last
	pause     time.Duration       // until all are pinged again
	suspect   []netip.Addr        // suspect peers at the last check
	rounds    int                 // checks since suspect has changed
}

// check pings the peers, if that is due, and applies the result. It returns the pause until the next check.
func (s *deadPeers) check(ctx context.Context, now time.Time) (time.Duration, error) {
	var all, suspect []netip.Addr
	dead := map[netip.Addr]bool{}
	kept := map[netip.Addr]bool{} // these peers are down, so they count as dead unless they respond
	s.m.mu.Lock()
	for _, p := range s.m.input.Peers {
		if s.m.indirect(p) && (s.m.tunnel.Reached(p.ID) || p.Underlay.Is6() != s.m.input.Self.Underlay.Is6()) {
			if p.Kept {
				dead[p.Underlay] = true
			}
			continue // nothing is sent to its address, which may belong to another machine here
		}
		all = append(all, p.Underlay)
		if p.Suspect && p.Alive || p.Kept {
			suspect, kept[p.Underlay] = append(suspect, p.Underlay), p.Kept
		}
	}
	s.m.mu.Unlock()
	next := s.interval(suspect)
	addrs := suspect
	if s.allDue(all, now) {
		addrs = all
	}
	if len(addrs) == 0 {
		return beat.Until(beat.Base), s.m.setDeadPeers(ctx, dead)
	}
	alive, err := ping.Answering(ctx, addrs)
	if err != nil {
		return lastingSuspectInterval, err
	}
	for a := range alive {
		s.responded[a] = true
	}
	var unknown []netip.Addr // peers that have never responded, perhaps because of a firewall
	for _, a := range suspect {
		switch {
		case alive[a]:
		case s.responded[a], kept[a]:
			dead[a] = true
		default:
			unknown = append(unknown, a)
		}
	}
	if s.rounds > firstResponseRounds {
		s.addUnresolved(unknown, dead)
	}
	return next, s.m.setDeadPeers(ctx, dead)
}

// addUnresolved adds to dead the peers on shared segments whose MAC address the kernel cannot resolve, although they
// were just pinged. No firewall prevents that, so nothing can be sent to them. An agent that has started on a
// machine that is cut off has no other way to find out, because no peer has ever responded to it.
func (s *deadPeers) addUnresolved(addrs []netip.Addr, dead map[netip.Addr]bool) {
	if len(addrs) == 0 {
		return
	}
	segments, err := s.m.kernel.Segments(addrs)
	if err != nil {
		return // the next check tries again
	}
	for a, seg := range segments {
		if a.Is4() && seg.MAC == (plan.MAC{}) { // only the IPv4 neighbors were read
			dead[a] = true
		}
	}
}

// interval returns the pause until the next check. It becomes longer only while the same peers stay suspect. A peer
// that becomes suspect later is checked at once.
func (s *deadPeers) interval(suspect []netip.Addr) time.Duration {
	if len(suspect) == 0 || !slices.Equal(suspect, s.suspect) {
		s.suspect, s.rounds = suspect, 0
	}
	if s.rounds++; s.rounds > suspectRounds {
		return lastingSuspectInterval
	}
	return suspectInterval
}

// allDue reports whether all peers must be pinged now. If some peers never respond, for example because of a
// firewall, the pause grows to pingAllInterval too.
func (s *deadPeers) allDue(all []netip.Addr, now time.Time) bool {
	if !slices.Equal(all, s.all) {
		s.all, s.pause = all, 0
		responded := map[netip.Addr]bool{}
		for _, a := range all {
			if s.responded[a] {
				responded[a] = true
			}
		}
		s.responded = responded
	}
	if now.Sub(s.pinged) < max(s.pause, pingNewInterval) {
		return false
	}
	s.pinged, s.pause = now, min(max(2*s.pause, pingNewInterval), pingAllInterval)
	if len(s.responded) == len(all) {
		s.pause = pingAllInterval
	}
	return true
}

// setDeadPeers records which suspect peers are dead, and changes the routes if that is new.
func (m *Mesh) setDeadPeers(ctx context.Context, dead map[netip.Addr]bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if maps.Equal(dead, m.dead) || !m.applied {
		return nil
	}
	for a := range dead {
		if !m.dead[a] {
			m.log.Warn("node is unreachable, closing its connections", "addr", a,
				"effect", "clients of its replicas must connect again",
				"todo", "if this persists, check that machine and its network")
		}
	}
	m.dead = dead
	return m.reapply(ctx)
}

// markDead marks dead peers as not alive. When a manager hears of a peer again, the peer is no longer suspect.
func (m *Mesh) markDead(peers []plan.Node) []plan.Node {
	for i := range peers {
		if p := &peers[i]; (p.Suspect || p.Kept) && m.dead[p.Underlay] {
			p.Alive, p.Kept = false, false
		}
	}
	return peers
}

// OnUnreachable makes the mesh call changed with the ids of the nodes that get no traffic, whenever they change.
// Without the ingress network these are all nodes, also this one: the addresses of replicas may then lead to other
// machines. Call it before the first Apply. changed must return quickly.
func (m *Mesh) OnUnreachable(changed func(nodeIDs map[string]bool)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unreachable.changed = changed
}

// unreachablePeers tells others which peers get no traffic.
type unreachablePeers struct {
	changed func(nodeIDs map[string]bool) // may be nil
	told    map[string]bool
	all     bool // the last plan had no ingress network
}

func (u *unreachablePeers) update(in *plan.Input) {
	ids := map[string]bool{}
	if u.all {
		ids[in.Self.ID] = true
	}
	for i := range in.Peers {
		if p := &in.Peers[i]; u.all || !p.Alive && !p.Kept {
			ids[p.ID] = true
		}
	}
	if u.changed != nil && !maps.Equal(ids, u.told) {
		u.told = ids
		u.changed(ids)
	}
}
