package volumetransfer

import (
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
)

// A replicated store is a set of services, its members, that replicate data among themselves, such as an etcd cluster.
// When their volumes move, the members copy their data at the same time, but stop one at a time, so that the store
// stays available. A user is a replica or job that has data in a moved volume.

// storesOf returns the stores of the cluster, or nil if none of the users can be a member.
func storesOf(snap *cluster.Snapshot, users []user) members.Stores {
	if !slices.ContainsFunc(users, func(u user) bool { return members.Possible(&u.service.Spec) }) {
		return nil
	}
	return members.Find(snap.Services())
}

// waitForTurn returns what keeps a move from stopping a member among its users, or nil.
func waitForTurn(snap *cluster.Snapshot, g group, users []user, now time.Time) *members.Wait {
	if g.Kind != cluster.TransferMove {
		return nil
	}
	stores := storesOf(snap, users)
	for _, u := range users {
		id := u.service.ID
		store := members.Observe(snap, stores[id], now)
		if !store.Needs(id) {
			continue
		}
		if m := store.Other(id, func(m members.Member) bool { return m.Crashed && m.Moved.After(g.Began) }); m != nil {
			return &members.Wait{For: m, Problem: "crashed after its move", Deadline: now}
		}
		if w := store.BeforeStop(id, g.Began); w != nil {
			return w
		}
		if m := store.Other(id, func(m members.Member) bool { return m.Outgoing != nil }); m != nil {
			return &members.Wait{For: m} // its update may stop it at any moment
		}
	}
	return nil
}

// whyNoTurn explains why a move has given up a wait.
func whyNoTurn(w *members.Wait) string {
	return w.For.Spec.Name + ", a member of the same replicated store, " + w.Problem +
		members.DetectionNote(w.For.Service) + members.HowToContinue(w.For, "repeat the move")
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

// noteMembers says whether the members among the users move one at a time.
func (p *preflight) noteMembers(users []user) {
	stores := storesOf(p.snap, users)
	peersAmong := func(users []user, of user) (names []string) {
		for _, id := range stores[of.service.ID] {
			if slices.ContainsFunc(users, func(u user) bool { return u.service.ID == id && u.active }) {
				names = append(names, p.snap.Service(id).Spec.Name)
			}
		}
		return names
	}
	for _, u := range users {
		names := peersAmong(users, u)
		if len(names) < 2 || names[0] != u.service.Spec.Name {
			continue
		}
		takeTurns := true
		for _, t := range p.response.Plans {
			stopped := slices.DeleteFunc(slices.Clone(users), func(u user) bool { return !overlap(t.Volumes, u.volumes) })
			if together := peersAmong(stopped, u); len(together) > 1 {
				takeTurns = false
				p.notef("Warning: these members of a replicated store stop TOGETHER, because they share data: %s.",
					strings.Join(together, ", "))
			}
		}
		if takeTurns {
			p.notef("These members of a replicated store move one at a time: %s%s.", strings.Join(names, ", "),
				members.DetectionNote(u.service))
		}
	}
}
