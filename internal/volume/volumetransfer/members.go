package volumetransfer

import (
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/service/members"
)

// The members of a replicated store copy their data at the same time, but stop one at a time.

// storesOf returns the stores of the cluster, or nil if none of the users can be a member.
func storesOf(snap *cluster.Snapshot, users []user) members.Stores {
	if !slices.ContainsFunc(users, func(u user) bool { return members.Possible(&u.service.Spec) }) {
		return nil
	}
	return members.Find(snap.Services())
}

// memberAhead returns the member that keeps a move from stopping its users, or nil. That member is being replaced or
// moved, or has crashed after its own move.
func memberAhead(snap *cluster.Snapshot, g group, users []user, now time.Time) *members.Member {
	if g.Kind != cluster.TransferMove {
		return nil
	}
	stores := storesOf(snap, users)
	for _, u := range users {
		store := members.Observe(snap, stores[u.service.ID], now)
		ahead := store.Other(u.service.ID, func(m members.Member) bool {
			return m.Changing || m.Crashed && m.Moved.After(g.Began)
		})
		if ahead != nil && store.Needs(u.service.ID) {
			return ahead
		}
	}
	return nil
}

// membersByNode counts the members of the users' stores on each node, as it will be after the planned transfers.
func (p *preflight) membersByNode(users []user) map[string]int {
	stores, counts := storesOf(p.snap, users), make(map[string]int)
	for _, u := range users {
		for _, id := range stores[u.service.ID] {
			node := members.NodeOf(p.snap, id)
			for _, t := range p.planned {
				if slices.ContainsFunc(t.users, func(u user) bool { return u.service.ID == id }) {
					node = t.to
				}
			}
			counts[node]++
		}
	}
	return counts
}

// noteMembers names the users that move one at a time.
func (p *preflight) noteMembers(users []user) {
	stores := storesOf(p.snap, users)
	for _, u := range users {
		var names []string
		for _, id := range stores[u.service.ID] {
			if slices.ContainsFunc(users, func(u user) bool { return u.service.ID == id && u.active }) {
				names = append(names, p.snap.Service(id).Spec.Name)
			}
		}
		if len(names) > 1 && names[0] == u.service.Spec.Name {
			p.notef("These members of a replicated store move one at a time: %s.", strings.Join(names, ", "))
		}
	}
}
