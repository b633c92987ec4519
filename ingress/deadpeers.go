package ingress

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/ingress/ping"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// A peer is another node. It is suspect while the leader misses its heartbeats, or while there is no leader. A Kept
// peer is down, but has replicas without a ready replacement. Both kinds are pinged. A peer whose machine does not
// respond is silent: new connections avoid it, and open ones wait. It is dead, and its connections are closed, only
// when isDead says so. This failure detection affects only where this node sends traffic.

const (
	// While no peer is suspect, all peers are pinged every pingAllInterval, to learn which of them respond to pings.
	// Peers that have never responded are pinged every pingNewInterval at first, because they may be starting.
	pingAllInterval = 10 * time.Second
	pingNewInterval = time.Second
	// Suspect peers are pinged every suspectInterval, and every lastingSuspectInterval after suspectRounds pings. A
	// machine that is cut off suspects all peers until it is connected again.
	suspectInterval        = 200 * time.Millisecond
	suspectRounds          = 50
	lastingSuspectInterval = time.Second
	// tunnelRounds is the number of requests through the tunnel that replace one ping.
	tunnelRounds = 3
)

// deadPeers finds out which suspect peers are silent or dead.
type deadPeers struct {
	m          *Mesh
	responded  map[netip.Addr]bool      // peers that have responded at least once
	unanswered map[netip.Addr]time.Time // suspect peers that do not respond, and when the first of those pings was sent
	all        []netip.Addr             // peers when all were pinged last
	pinged     time.Time                // when all were pinged last
	pause      time.Duration            // until all are pinged again
	suspect    []netip.Addr             // suspect peers at the last check
	rounds     int                      // checks since suspect has changed
	avoided    []netip.Addr             // replicas whose unanswered connections were redirected
}

// isDead reports whether the connections to a silent peer must be closed. That needs the leader's verdict, if there is
// a leader. It also needs a long silence, because a Kept peer may serve for hours, and has gaps like any other.
func isDead(in *plan.Input, kept bool, silence time.Duration) bool {
	return (kept || in.Leaderless) && silence >= in.DownAfter
}

// check pings the peers, if that is due, and applies the result. It returns the pause until the next check.
func (s *deadPeers) check(ctx context.Context, now time.Time) (time.Duration, error) {
	var all, suspect []netip.Addr
	var suspects []plan.Node
	silent, dead := map[netip.Addr]bool{}, map[netip.Addr]bool{}
	kept := map[netip.Addr]bool{}
	s.m.mu.Lock()
	in := s.m.input
	for _, p := range in.Peers {
		if s.m.indirect(p) && (s.m.tunnel.Reached(p.ID) || p.Underlay.Is6() != in.Self.Underlay.Is6()) {
			if p.Kept {
				silent[p.Underlay], dead[p.Underlay] = true, true
			}
			continue // nothing is sent to its address, which may belong to another machine here
		}
		all = append(all, p.Underlay)
		if p.Suspect && p.Alive || p.Kept {
			suspect, kept[p.Underlay] = append(suspect, p.Underlay), p.Kept
			suspects = append(suspects, p)
		}
	}
	s.m.mu.Unlock()
	next := s.interval(suspect)
	addrs := suspect
	if s.allDue(all, now) {
		addrs = all
	}
	if len(addrs) == 0 {
		s.unanswered = nil
		return pacing.UntilBeat(pacing.BaseBeat), s.apply(ctx, silent, dead)
	}
	_ = s.redirect(ctx) // the routes may have followed the last check; apply tries again and reports the error
	alive, err := ping.Answering(ctx, addrs)
	if err != nil {
		return lastingSuspectInterval, err
	}
	maps.Copy(s.responded, alive)
	if err := s.addWithoutPing(ctx, suspects, alive); err != nil {
		return lastingSuspectInterval, err
	}
	s.record(suspect, alive, now)
	for a, since := range s.unanswered {
		silent[a] = true
		if isDead(&in, kept[a], time.Since(since)) {
			dead[a] = true
		}
	}
	return next, s.apply(ctx, silent, dead)
}

// record notes which peers have responded to the pings that were sent at a time.
func (s *deadPeers) record(suspect []netip.Addr, alive map[netip.Addr]bool, sent time.Time) {
	unanswered := map[netip.Addr]time.Time{}
	for _, a := range suspect {
		if !alive[a] {
			unanswered[a] = cmp.Or(s.unanswered[a], sent)
		}
	}
	s.unanswered = unanswered
}

// apply makes traffic leave the silent and dead peers.
func (s *deadPeers) apply(ctx context.Context, silent, dead map[netip.Addr]bool) error {
	s.m.mu.Lock()
	s.m.unreachable.setSilent(s.m.input.Peers, silent, dead)
	s.m.mu.Unlock()
	return errors.Join(s.m.setDeadPeers(ctx, dead), s.redirect(ctx))
}

// redirect forgets the unanswered connections to the replicas of silent peers, once new ones avoid those replicas.
// Otherwise a retransmitted SYN would follow the first one.
func (s *deadPeers) redirect(ctx context.Context) error {
	s.m.mu.Lock()
	avoided := drainingOn(&s.m.input, s.m.unreachable.silent)
	s.m.mu.Unlock()
	if lacks(s.avoided, avoided) {
		if err := s.m.closed.forgetUnanswered(ctx, avoided); err != nil {
			return err
		}
	}
	s.avoided = avoided
	return nil
}

// drainingOn returns the sorted addresses of the replicas on some nodes that get no new connections.
func drainingOn(in *plan.Input, nodeIDs map[string]bool) (addrs []netip.Addr) {
	if len(nodeIDs) == 0 {
		return nil
	}
	var backends []plan.Backend
	for _, p := range in.Ports {
		backends = append(backends, p.Backends...)
	}
	for _, v := range in.Virtuals {
		backends = append(backends, v.Backends...)
	}
	for _, b := range backends {
		if _, isThere := nodeIDs[b.NodeID]; !isThere || !b.Draining {
			continue
		}
		addrs = append(addrs, b.Addr)
		for _, n := range in.Networks {
			if n.Subnet6.IsValid() && n.Subnet.Contains(b.Addr) {
				addrs = append(addrs, dualstack.Subnets{V4: n.Subnet, V6: n.Subnet6}.To6(b.Addr))
			}
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}

// addWithoutPing adds to alive the suspect peers that have never responded to a ping, but do so through the tunnel. A
// firewall may drop pings, or this daemon may have started while its machine was cut off.
func (s *deadPeers) addWithoutPing(ctx context.Context, suspects []plan.Node, alive map[netip.Addr]bool) error {
	s.m.mu.Lock()
	ingress := s.m.ingressID()
	s.m.mu.Unlock()
	machines := map[netip.Addr]netip.Addr{} // by address on the ingress network
	for _, p := range suspects {
		if s.responded[p.Underlay] {
			continue
		}
		if gateway, ok := p.Gateways[ingress]; ok {
			machines[gateway] = p.Underlay
		} else if !p.Kept {
			alive[p.Underlay] = true // nothing says otherwise
		}
	}
	if len(machines) == 0 {
		return nil
	}
	responding, err := s.m.askInTunnel(ctx, slices.Collect(maps.Keys(machines)), tunnelRounds)
	for gateway := range responding {
		alive[machines[gateway]] = true
	}
	return err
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

// OnSilent makes the mesh call changed whenever other peers fail to respond to pings. The map has their node ids, with
// true for those whose connections are closed. The caller decides which of their replicas get no new connections.
// changed must return quickly, and must not modify the map.
func (m *Mesh) OnSilent(changed func(deadByNodeID map[string]bool)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unreachable.silentChanged = changed
}

// unreachablePeers tells others which peers are silent or get no traffic.
type unreachablePeers struct {
	changed func(nodeIDs map[string]bool) // may be nil
	told    map[string]bool
	all     bool // the last plan had no ingress network

	silentChanged func(deadByNodeID map[string]bool) // may be nil
	silent        map[string]bool
}

func (u *unreachablePeers) setSilent(peers []plan.Node, silent, dead map[netip.Addr]bool) {
	ids := map[string]bool{}
	for i := range peers {
		if p := &peers[i]; silent[p.Underlay] && (p.Suspect || p.Kept) {
			ids[p.ID] = dead[p.Underlay]
		}
	}
	if u.silentChanged != nil && !maps.Equal(ids, u.silent) {
		u.silentChanged(ids)
	}
	u.silent = ids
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
