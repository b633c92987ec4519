package volumeplace

import (
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file makes services follow host data (package hostdata) that has moved. No label changes in a move, so that no
// rollback can undo it.

// MovesOf returns the record of the volume that has a host path of a stack, nil if there is none.
func MovesOf(snap *cluster.Snapshot, stack, path string) *cluster.Volume {
	if snap.Len(cluster.KindVolume) == 0 {
		return nil
	}
	for _, outer := range hostdata.Enclosing(path) {
		if v := snap.Volume(hostdata.Name(stack, outer)); len(BarredNodes(v)) > 0 {
			return v
		}
	}
	return nil
}

// NodeOf returns the node that has one of the group's directories now. It may have been removed.
func (g Group) NodeOf(snap *cluster.Snapshot, dir string) string {
	return MovesOf(snap, g.Stack, dir).Follow(g.Node)
}

// withDirectories returns the destination of a pinned group. If a recovery has restored only some of its directories,
// those count.
func (g Group) withDirectories(snap *cluster.Snapshot) Destination {
	v := Destination{Group: g.Name}
	for _, dir := range g.Directories {
		moves := MovesOf(snap, g.Stack, dir)
		if moves.Held(moves.Follow(g.Node)) {
			return whileMoving(moves.Name)
		}
		if snap.Node(v.Node) == nil {
			v.Node = moves.Follow(g.Node)
		}
	}
	return v
}

// UnlistedOn returns the directories that pin a service to a node, and that have no volume's name by which to move.
func UnlistedOn(snap *cluster.Snapshot, spec *swarm.ServiceSpec, node string) []string {
	g, _ := GroupOf(spec)
	return slices.DeleteFunc(g.Directories, func(dir string) bool {
		return g.NodeOf(snap, dir) != node || isListed(snap, g.Stack, dir)
	})
}

func isListed(snap *cluster.Snapshot, stack, dir string) bool {
	has := func(h cluster.HostData) bool { return pathname.Within(dir, h.Path) }
	for s := range snap.Services() {
		if s.Spec.Labels[cluster.LabelStack] == stack && slices.ContainsFunc(hostdata.Of(&s.Spec), has) {
			return true
		}
	}
	return false
}

// LostPins returns the removed nodes on which services expect a volume of host data.
func LostPins(snap *cluster.Snapshot, volume string) (nodes []string) {
	for s := range snap.Services() {
		g, _ := GroupOf(&s.Spec)
		node := snap.Volume(volume).Follow(g.Node)
		mounts := slices.ContainsFunc(hostdata.Of(&s.Spec), func(h cluster.HostData) bool { return h.Volume == volume })
		isLost := g.IsPinned() && snap.Node(node) == nil
		if mounts && isLost && !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// NodeOfPaths returns the only node for a service because of its host paths, "" if there is none.
func NodeOfPaths(snap *cluster.Snapshot, spec *swarm.ServiceSpec) string {
	if g, _ := GroupOf(spec); g.IsPinned() {
		return g.withDirectories(snap).Node
	}
	return withMovedPaths(snap, spec, Destination{}).Node
}

// withMovedPaths completes a destination with the node to which the only copy of a bind mount's source has moved.
// Other nodes would reject the task, or give it unrelated files.
func withMovedPaths(snap *cluster.Snapshot, spec *swarm.ServiceSpec, v Destination) Destination {
	isDecided := v.Node != "" || v.Wait != ""
	if isDecided || snap.Len(cluster.KindVolume) == 0 || OptsOut(spec) {
		return v
	}
	for _, h := range hostdata.Of(spec) {
		moves := snap.Volume(h.Volume)
		if isCreated(spec, h) || len(BarredNodes(moves)) == 0 {
			continue
		}
		nodes := snap.VolumeNodes(h.Volume)
		if len(nodes) != 1 {
			continue
		}
		if moves.Held(nodes[0]) {
			return whileMoving(h.Volume)
		}
		isAvoided := slices.Contains(v.Avoid, "node.id!="+nodes[0])
		if n := snap.Node(nodes[0]); n != nil && !isAvoided && meets(n, parsed(&spec.TaskTemplate)) {
			return Destination{Node: n.ID, Volume: h.Volume, Left: v.Left}
		}
	}
	return v
}

// isCreated reports whether a service mounts host data as a named volume, whose rules then apply.
func isCreated(spec *swarm.ServiceSpec, h cluster.HostData) bool {
	isVolume := func(m mount.Mount) bool { return m.Source == h.Volume }
	return slices.ContainsFunc(spec.TaskTemplate.ContainerSpec.Mounts, isVolume)
}
