package volumetransfer

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// A placement group is a set of services that must run on one node. This file makes a volume move take along the whole
// group, including members without volumes. A user is a replica or job that a move affects (users.go).

// moversOn is [usersOn] for a move, which takes a placement group as a whole: each member counts as a user of all the
// group's volumes on the node.
func moversOn(snap *cluster.Snapshot, node string) []user {
	users := usersOn(snap, node)
	volumes := make(map[volumeplace.GroupID][]string)
	for _, u := range users {
		if g, isMember := volumeplace.GroupOf(&u.service.Spec); isMember {
			volumes[g.GroupID] = append(volumes[g.GroupID], u.volumes...)
		}
	}
	unlisted := make(map[volumeplace.GroupID]string)
	for s := range snap.Services() {
		g, _ := volumeplace.GroupOf(&s.Spec)
		if len(volumes[g.GroupID]) == 0 {
			continue
		}
		if dirs := volumeplace.UnlistedOn(snap, &s.Spec, node); len(dirs) > 0 {
			unlisted[g.GroupID] = dirs[0]
		}
		if !volumeplace.Pinned(snap, s) {
			users = withFollowers(users, snap, s, node)
		}
	}
	for i := range users {
		u := &users[i]
		g, _ := volumeplace.GroupOf(&u.service.Spec)
		for _, name := range volumes[g.GroupID] {
			if !slices.Contains(u.volumes, name) {
				u.volumes, u.ofGroup = append(u.volumes, name), append(u.ofGroup, name)
			}
		}
		if u.active { // at 0 replicas, a person can copy the directory
			u.pinnedBy = unlisted[g.GroupID]
		}
	}
	return users
}

// withFollowers adds the replicas of an unpinned member that are on the node, or wait for it.
func withFollowers(users []user, snap *cluster.Snapshot, s *cluster.Service, node string) []user {
	for t := range snap.TasksOfService(s.ID) {
		isReplica := t.Wanted() && !cluster.Terminal(t.Status.State) && s.Spec.Mode.Replicated != nil
		isListed := slices.ContainsFunc(users, func(u user) bool { return u.service.ID == s.ID && u.task.Slot == t.Slot })
		if isReplica && !isListed && (t.NodeID == node || t.NodeID == "") {
			users = append(users, user{service: s, task: newTask(s, t.Slot), active: true})
		}
	}
	return users
}

// usersOfTransfer returns the users that a transfer takes from its source.
func usersOfTransfer(snap *cluster.Snapshot, g group) []user {
	if g.Kind != cluster.TransferMove {
		return usersOf(snap, g.From, g.names())
	}
	return slices.DeleteFunc(moversOn(snap, g.From), func(u user) bool { return !overlap(u.volumes, g.names()) })
}
