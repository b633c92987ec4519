package volumeplace

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file finds the node of a placement group, a set of services that run on one node. It is the node with the
// group's data, or else the one with its tasks, or else one where all of it fits. A group is pinned if it has data in
// bind-mounted host directories.

// Groups yields the groups that have members, in no order.
func (ix *Index) Groups() iter.Seq[GroupID] { return maps.Keys(ix.groups) }

// Members returns the services of a group, ordered by name.
func (ix *Index) Members(snap *cluster.Snapshot, id GroupID) (members []*cluster.Service) {
	for service := range ix.groups[id] {
		members = append(members, snap.Service(service))
	}
	slices.SortFunc(members, func(a, b *cluster.Service) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) })
	return members
}

// GroupData returns the node that has a group's data, or that the data is being moved. Volumes of a removed node do
// not count: their own replicas wait for them.
func (ix *Index) GroupData(snap *cluster.Snapshot, g Group) Destination {
	if g.IsPinned() {
		return g.withDirectories(snap)
	}
	var down Destination // a failover from a standby copy may have saved only some of the volumes
	var moved string     // volumes that pin nothing still take the group along when they are moved
	for _, s := range ix.Members(snap, g.GroupID) {
		t := Next(snap, s, firstSlot(snap, s))
		v := withMovedPaths(snap, &s.Spec, ix.byVolumes(snap, s, t))
		moved = cmp.Or(moved, movedReplicaVolumes(snap, t))
		switch n := snap.Node(v.Node); {
		case v.Cause == cluster.CauseVolumeMoving:
			return Destination{Wait: v.Wait, Cause: v.Cause}
		case n == nil:
		case n.Status.State != swarm.NodeStateDown:
			return Destination{Node: n.ID, Group: g.Name}
		case down.Node == "":
			down = Destination{Node: n.ID, Group: g.Name}
		}
	}
	if down.Node == "" && moved != "" {
		return Destination{Node: moved, Group: g.Name}
	}
	return down
}

func firstSlot(snap *cluster.Snapshot, s *cluster.Service) int {
	if s.Spec.Mode.Replicated == nil {
		return 0
	}
	return SingleSlot(snap, s)
}

// withGroup completes the destination that a member's own volumes give. Those come first, so that data which is on
// several nodes is never abandoned.
func (ix *Index) withGroup(snap *cluster.Snapshot, g Group, t *cluster.Task, v Destination) Destination {
	for _, dir := range g.Directories {
		if v.Wait == "" && Binds(&t.Spec, dir) {
			v = withDirectory(snap, g, dir, t, v)
		}
	}
	if v.Node != "" || v.Wait != "" {
		return v
	}
	data := ix.GroupData(snap, g)
	if data.Wait != "" {
		return data
	}
	return v.Joining(snap, t, g, data.Node)
}

// Joining returns the destination with the node of the task's group, unless the task cannot ever run there: its
// constraints separate it from the group, or its volume is outdated or missing there.
func (v Destination) Joining(snap *cluster.Snapshot, t *cluster.Task, g Group, node string) Destination {
	n := snap.Node(node)
	isAvoided := slices.Contains(v.Avoid, "node.id!="+node)
	if barred, _ := Barred(snap, t, node); n != nil && barred == "" && !isAvoided && meets(n, parsed(&t.Spec)) {
		v.Node, v.Group = node, g.Name
	}
	return v
}

func withDirectory(snap *cluster.Snapshot, g Group, dir string, t *cluster.Task, v Destination) Destination {
	node := g.NodeOf(snap, dir)
	barred, isOutdated := Barred(snap, t, node)
	var why string
	switch n := snap.Node(node); {
	case barred != "" && !isOutdated:
		return Destination{Wait: barred, Cause: cluster.CauseVolumeMoving}
	case n == nil:
		why = "was removed"
	case !meets(n, parsed(&t.Spec)):
		why = "does not meet the constraints"
	case v.Volume != "" && v.Node != node:
		why = "does not have its volume " + v.Volume
	case isOutdated, v.Node != "" && v.Node != node:
		why = "does not have its other data"
	default:
		return v.Joining(snap, t, g, node)
	}
	return Destination{Wait: statuscode.VolumeUndecided.Text(fmt.Sprintf("node %s, with its directory %s, %s; "+
		"move or import its volume, or copy the directory to a suitable node and deploy the stack again; to start on any "+
		"node that has the path, run 'miniswarm service update --stay-with-volumes=false %s'",
		nodeName(snap, node), dir, why, t.ServiceAnnotations.Name))}
}

// TaskNode returns the working node that has the most of these tasks, "" if none has one. They are on several nodes if
// they are older than their group.
func TaskNode(snap *cluster.Snapshot, tasks []*cluster.Task) (best string) {
	counts := make(map[string]int)
	for _, t := range tasks {
		if attractsGroup(t) && keepsTasks(snap.Node(t.NodeID)) {
			counts[t.NodeID]++
		}
	}
	for _, node := range slices.Sorted(maps.Keys(counts)) {
		if counts[node] > counts[best] {
			best = node
		}
	}
	return best
}

// attractsGroup reports whether a task counts in the choice of its group's node. One with constraints does not,
// because it may be apart on purpose.
func attractsGroup(t *cluster.Task) bool {
	return t.Wanted() && t.Live() && len(constraintsOf(&t.Spec)) == 0
}

// keepsTasks reports whether the tasks on a node stay there. Unlike [takesTasks], it is true for a paused node.
func keepsTasks(n *cluster.Node) bool {
	if n == nil {
		return false
	}
	isUp := n.Status.State != swarm.NodeStateDown && !n.EngineGone()
	return isUp && n.Spec.Availability != swarm.NodeAvailabilityDrain
}

// Demand returns the tasks for which the node of a group needs capacity.
func Demand(members []*cluster.Service) (demand []scheduler.Group) {
	for _, s := range members {
		t, n := Sample(s, 1), Concurrency(&s.Spec)
		if e := s.Spec.EndpointSpec; e != nil {
			t.Endpoint = &swarm.Endpoint{Spec: *e, Ports: e.Ports}
		}
		if s.Spec.Mode.ReplicatedJob != nil || n == 0 {
			t.Spec.Resources, n = nil, 0 // the node may have capacity when the task is due
		}
		demand = append(demand, scheduler.Group{Task: t, N: n})
	}
	return demand
}
