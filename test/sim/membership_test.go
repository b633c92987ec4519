package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// memberHistory is what the invariants know about the raft group. It is guarded by invariants.mu.
type memberHistory struct {
	byIndex  map[uint64]string                   // members by log index
	last     map[*managerProcess]observedMembers // the last members of each store
	term     uint64                              // term of the latest leader
	voters   string                              // voters of the latest leader
	removed  map[uint64]uint64                   // raft ids of former members, with the term of their removal
	known    map[uint64]bool                     // raft ids of members
	away     map[*host]time.Time                 // since when a host has no daemon or reaches no other host
	stranded map[*host]strandedHost              // hosts that know no current manager
}

type observedMembers struct {
	term    uint64 // the term in which the store's member led, or 0
	members []protocol.Member
}

func newMemberHistory() memberHistory {
	return memberHistory{byIndex: map[uint64]string{}, last: map[*managerProcess]observedMembers{},
		removed: map[uint64]uint64{}, known: map[uint64]bool{}, away: map[*host]time.Time{},
		stranded: map[*host]strandedHost{}}
}

// strandedHost is a host that knows no current manager except itself.
type strandedHost struct {
	since   time.Time
	healthy bool // the host had no fault recently
}

// awayDetection is how long a host must be away before a leader certainly knows it when it decides about a member
// change.
const awayDetection = 6500 * time.Millisecond

func voters(members []protocol.Member) (ids []uint64) {
	for _, m := range members {
		if !m.Learner {
			ids = append(ids, m.RaftID)
		}
	}
	return ids
}

// checkMemberChange runs before a store applies entries: a leader changes one member at a time.
func (c *invariants) checkMemberChange(g *managerProcess) {
	if g.store == nil {
		return
	}
	now := observedMembers{members: g.store.Members()}
	if l := g.store.Leadership(); l.Leader {
		now.term = l.Term
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	before, known := c.membership.last[g]
	c.membership.last[g] = now
	if !known || before.term == 0 || before.term != now.term {
		return
	}
	if n := differences(before.members, now.members); n > 1 {
		c.w.violation("members: %s changed %d members at once: %v to %v", g.h, n, before.members, now.members)
	}
}

// differences counts the members that are only in one list or differ between the lists.
func differences(a, b []protocol.Member) int {
	byID := map[uint64]protocol.Member{}
	for _, m := range a {
		byID[m.RaftID] = m
	}
	n := 0
	for _, m := range b {
		if old, ok := byID[m.RaftID]; !ok || old != m {
			n++
		}
		delete(byID, m.RaftID)
	}
	return n + len(byID)
}

// checkMembership checks the raft groups that all managers know.
func (c *invariants) checkMembership() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.updateAwayLocked()
	for _, g := range c.w.runningManagers() {
		st := g.store.Status()
		text := fmt.Sprint(st.Members)
		// I3; before its first entry a new member has the members from its join response
		if other, ok := c.membership.byIndex[st.Applied]; ok && other != text && st.Applied > 0 {
			c.w.violation("I3: %s has the members %s at index %d, another manager had %s", g.h, text, st.Applied, other)
		}
		c.membership.byIndex[st.Applied] = text
		l := g.store.Leadership()
		if !l.Leader {
			continue
		}
		if gone, ok := c.membership.removed[g.raftID]; ok && l.Term > gone {
			c.w.violation("members: %s, member %x, was removed in term %d and leads in term %d", g.h, g.raftID, gone, l.Term)
		}
		if l.Term >= c.membership.term {
			c.membership.term = l.Term
			c.checkQuorumLocked(g, st.Members)
			c.checkStrandedLocked(st.Members)
		}
	}
}

// checkStrandedLocked checks that healthy hosts know a current manager. A host that was away while all managers it knew
// were demoted may know none.
func (c *invariants) checkStrandedLocked(members []protocol.Member) {
	for _, h := range c.w.hosts {
		if h.knowsManager(members) {
			delete(c.membership.stranded, h)
			continue
		}
		l, known := c.membership.stranded[h]
		if !known {
			l = strandedHost{since: time.Now(), healthy: c.healthyLocked(h)}
			c.membership.stranded[h] = l
			c.w.trace("%s knows no manager: %v", h, h.knownManagers())
		}
		if l.healthy && time.Since(l.since) > 2*time.Second {
			c.w.violation("members: %s was healthy and knows no current manager: it knows %v, the members are %v", h,
				h.knownManagers(), members)
		}
	}
}

// knowsManager reports whether one of the managers that a host knows is a member.
func (h *host) knowsManager(members []protocol.Member) bool {
	return slices.ContainsFunc(h.knownManagers(), func(a protocol.ManagerAddr) bool {
		return slices.ContainsFunc(members, func(m protocol.Member) bool { return m.Addr == a.Addr })
	})
}

// announceLeader tells the leader's address to hosts that were away while all managers they knew were replaced. In a
// real cluster the operator does this.
func (w *world) announceLeader() {
	leader := w.leader()
	if leader == nil {
		return
	}
	for _, h := range w.hosts {
		p := h.process()
		if p == nil || h.knowsManager(leader.store.Members()) {
			continue
		}
		w.trace("%s gets the address of %s", h, leader.h)
		p.agent.Seek(address(leader.h.i))
		h.learnManagers(append(h.knownManagers(), protocol.ManagerAddr{NodeID: leader.h.id(), Addr: address(leader.h.i)}))
	}
}

// checkQuorumLocked checks each new group of voters: a majority of them must have been reachable when the leader
// changed the group.
func (c *invariants) checkQuorumLocked(g *managerProcess, members []protocol.Member) {
	ids := voters(members)
	for id := range c.membership.known {
		if !slices.ContainsFunc(members, func(m protocol.Member) bool { return m.RaftID == id }) {
			c.membership.removed[id] = c.membership.term
			delete(c.membership.known, id)
		}
	}
	for _, m := range members {
		c.membership.known[m.RaftID] = true
	}
	text := fmt.Sprint(ids)
	if text == c.membership.voters {
		return
	}
	c.membership.voters = text
	var there, away []string
	for _, m := range members {
		if m.Learner {
			continue
		}
		h := c.w.hostOf(m.NodeID)
		if h == nil {
			away = append(away, m.NodeID)
			continue
		}
		if since, ok := c.membership.away[h]; ok && time.Since(since) > awayDetection {
			away = append(away, h.String())
		} else {
			there = append(there, h.String())
		}
	}
	c.w.trace("%s leads %v, away are %v", g.h, there, away)
	if len(there) <= len(ids)/2 {
		c.w.violation("members: %s leads a group of %d members, of which only %v are reachable: it was left "+
			"without a majority", g.h, len(ids), there)
	}
}

// updateAwayLocked records since when hosts are unreachable.
func (c *invariants) updateAwayLocked() {
	for _, h := range c.w.hosts {
		if h.process() == nil || c.w.unreachable(h) {
			if _, known := c.membership.away[h]; !known {
				c.membership.away[h] = time.Now()
			}
			continue
		}
		delete(c.membership.away, h)
	}
}

// unreachable reports whether a host has no other host that it reaches in both directions.
func (w *world) unreachable(h *host) bool {
	return !slices.ContainsFunc(w.hosts, func(o *host) bool {
		return o != h && !w.net.isCut(h.i, o.i) &&
			!w.net.isCut(o.i, h.i)
	})
}

// membershipDifference returns the first difference between the raft group and the roles of the nodes, or "".
func (w *world) membershipDifference(snap *cluster.Snapshot) string {
	leader := w.leader()
	if leader == nil {
		return "there is no leader"
	}
	members := map[string]protocol.Member{}
	for _, m := range leader.store.Members() {
		members[m.NodeID] = m
	}
	for n := range snap.Nodes() {
		m, member := members[n.ID]
		h := w.hostOf(n.ID)
		is := n.Spec.Role == swarm.NodeRoleManager
		switch {
		case h == nil:
			return fmt.Sprintf("node %s still exists", n.ID)
		case n.Role != n.Spec.Role:
			return fmt.Sprintf("%s is a %s and should be a %s", h, n.Role, n.Spec.Role)
		case member != is:
			return fmt.Sprintf("%s is a %s, and a member of the raft group: %v", h, n.Role, member)
		case is && m.Learner:
			return fmt.Sprintf("%s is still a learner", h)
		case is && (n.RaftID != m.RaftID || n.ManagerAddr != m.Addr):
			return fmt.Sprintf("%s is member %x at %s, its node says %x at %s", h, m.RaftID, m.Addr, n.RaftID, n.ManagerAddr)
		case h.role() != identity.Role(n.Role):
			return fmt.Sprintf("%s is a %s and has the certificate of a %s", h, n.Role, h.role())
		case (h.managerProcess() != nil) != is:
			return fmt.Sprintf("%s is a %s and runs a manager: %v", h, n.Role, !is)
		case !is && (h.raftID.Load() != 0 || h.disk.hasStore()):
			return fmt.Sprintf("%s is a %s and has the replica of a manager on its disk", h, n.Role)
		}
		delete(members, n.ID)
	}
	if len(members) > 0 {
		return fmt.Sprintf("%v are members of the raft group and no nodes", members)
	}
	return ""
}
