package checkup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// A replicated store is a quorum-based application, such as etcd, that runs as one service for each member. This check
// of 'miniswarm doctor' warns if the loss of a single node would cost such a store its quorum.

// ReplicatedStores finds the stores that have a majority of their members on one node, although one could move.
func ReplicatedStores(snap *cluster.Snapshot) (found []problems.Finding) {
	available := slices.DeleteFunc(slices.Collect(snap.Nodes()), func(n *cluster.Node) bool {
		return n.Status.State != swarm.NodeStateReady || n.Spec.Availability != swarm.NodeAvailabilityActive
	})
	if len(available) < 3 {
		return nil // one of two nodes always has at least half of the members
	}
	for id, store := range members.Find(snap.Services()) {
		if id != store[0] {
			continue
		}
		store = slices.DeleteFunc(slices.Clone(store), func(id string) bool { return members.Retired(snap.Service(id)) })
		byNode := make(map[string][]*cluster.Service)
		for _, member := range store {
			node := members.NodeOf(snap, member)
			byNode[node] = append(byNode[node], snap.Service(member))
		}
		for node, together := range byNode {
			if node == "" || len(together) <= len(store)/2 {
				continue
			}
			var names []string
			for _, s := range together {
				names = append(names, s.Spec.Name)
			}
			if advice := howToSeparate(snap, together, available, byNode); advice != "" {
				found = append(found, problems.Warn("replicated stores", advice,
					"%d of the %d members of a replicated store run on %s (%s); if that node fails, the store loses "+
						"its majority%s", len(together), len(store), snap.NodeName(node), strings.Join(names, ", "),
					members.DetectionNote(together[0])))
			}
		}
	}
	slices.SortFunc(found, func(a, b problems.Finding) int { return strings.Compare(a.Says, b.Says) })
	return found
}

// howToSeparate says how to move one of the members that are together, or returns "" if their constraints allow none
// to.
func howToSeparate(
	snap *cluster.Snapshot, together []*cluster.Service, nodes []*cluster.Node, byNode map[string][]*cluster.Service,
) (advice string) {
	for _, s := range together {
		var constraints []scheduler.Constraint
		if p := s.Spec.TaskTemplate.Placement; p != nil {
			constraints, _ = scheduler.ParseConstraints(p.Constraints) // the scheduler also ignores an invalid list
		}
		for _, n := range nodes {
			excludes := func(c scheduler.Constraint) bool { return !c.Matches(n) }
			if len(byNode[n.ID])+1 >= len(together) || slices.ContainsFunc(constraints, excludes) {
				continue
			}
			if slices.ContainsFunc(together, func(other *cluster.Service) bool { return other != s && moveTogether(s, other) }) {
				advice = "Shared data keeps them together: " + members.HowToUnshare + "."
				break // another member may be free to move
			}
			if volumes := volumesOf(s); len(volumes) > 0 {
				return fmt.Sprintf("Move a member: 'miniswarm volume move %s %s'.", volumes[0], problems.Reference(snap, n))
			}
			return fmt.Sprintf("Make the data of %s available on %s, and add a constraint for that node.",
				s.Spec.Name, n.Name())
		}
	}
	return advice
}

// moveTogether reports whether two services have a placement group or a volume in common.
func moveTogether(a, b *cluster.Service) bool {
	group, isGrouped := volumeplace.GroupOf(&a.Spec)
	if other, _ := volumeplace.GroupOf(&b.Spec); isGrouped && group.GroupID == other.GroupID {
		return true
	}
	return slices.ContainsFunc(volumesOf(a), func(name string) bool { return slices.Contains(volumesOf(b), name) })
}

func volumesOf(s *cluster.Service) []string { return volumeplace.Names(volumeplace.Sample(s, 1), nil) }
