package volumeplace

import (
	"path"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

// This file keeps tasks from the nodes that lack a source of their bind mounts, or an external volume (package
// bindsource). Here, the name of such a volume counts as a path that is not absolute.

func neededBy(snap *cluster.Snapshot, s *cluster.Service, spec *swarm.TaskSpec) []string {
	return append(bindsource.Needed(snap, s, spec), bindsource.NeededVolumes(snap, s, spec)...)
}

// sourceNodes divides the nodes that meet a task's constraints by whether they have all of some paths.
type sourceNodes struct {
	have, mayHave, lack []*cluster.Node
	// missing has the paths that some of the nodes lack, unknown those that some have not reported.
	missing, unknown []string
}

func nodesWithSources(snap *cluster.Snapshot, s *cluster.Service, spec *swarm.TaskSpec, paths []string) sourceNodes {
	var at sourceNodes
	if len(paths) == 0 {
		return at
	}
	constraints := parsed(spec)
	for n := range snap.Nodes() {
		if !meets(n, constraints) {
			continue
		}
		missing, unknown := missingOn(snap, s, n, paths)
		at.missing, at.unknown = union(at.missing, missing), union(at.unknown, unknown)
		switch {
		case len(missing) > 0:
			at.lack = append(at.lack, n)
		case len(unknown) > 0:
			at.mayHave = append(at.mayHave, n)
		default:
			at.have = append(at.have, n)
		}
	}
	return at
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// missingOn returns those of a service's paths of which a node has no current copy, and those that it has not
// reported. A move counts before its target has reported it.
func missingOn(
	snap *cluster.Snapshot, s *cluster.Service, n *cluster.Node, paths []string,
) (missing, unknown []string) {
	endedHere := func(o cluster.OutdatedVolume) bool { return o.MovedTo == n.ID }
	for _, source := range paths {
		moves := snap.Volume(source)
		if path.IsAbs(source) {
			moves = MovesOf(snap, s.Spec.Labels[cluster.LabelStack], source)
		}
		_, isReported := n.Volume(source)
		isKnown := isReported || moves != nil && slices.ContainsFunc(moves.Outdated, endedHere)
		switch {
		case moves.OutdatedOn(n.ID), !isKnown && bindsource.Is(bindsource.Missing, n, source):
			missing = append(missing, source)
		case !isKnown && !bindsource.Is(bindsource.Present, n, source):
			unknown = append(unknown, source)
		}
	}
	return missing, unknown
}

// Avoids reports whether the destination excludes a node.
func (v Destination) Avoids(node string) bool { return slices.Contains(v.Avoid, "node.id!="+node) }

// MissingFor names the paths of a task that a node lacks. It returns "" if no other node can have them either.
func MissingFor(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task, n *cluster.Node) string {
	if !(Destination{}).WithSources(snap, s, t).Avoids(n.ID) {
		return ""
	}
	missing, _ := missingOn(snap, s, n, neededBy(snap, s, &t.Spec))
	return list(missing)
}

// WithSources restricts an open destination to the nodes that may have the paths of a task, and of the members of its
// placement group. If no node has them, the engine's error says more than a pending task would.
func (v Destination) WithSources(
	snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task, members ...*cluster.Service,
) Destination {
	if v.Node != "" && v.Wait == "" && v.Group == "" && lacksOnlyRemoteData(snap, s, t, v.Node) {
		v.Node, v.Volume = "", ""
	}
	if v.Node != "" || v.Wait != "" {
		return v
	}
	paths := neededBy(snap, s, &t.Spec)
	for _, member := range members {
		paths = append(paths, neededBy(snap, member, &member.Spec.TaskTemplate)...)
	}
	at := nodesWithSources(snap, s, &t.Spec, paths)
	canStart := slices.ContainsFunc(slices.Concat(at.have, at.mayHave), keepsTasks)
	if !canStart && len(members) > 0 {
		return v.WithSources(snap, s, t) // no task waits for another member's path
	}
	if isNowhere := !canStart && len(at.have) == 0; isNowhere || len(at.lack) == 0 {
		return v
	}
	v.MissingPaths = list(at.missing)
	for _, n := range at.lack {
		v.Avoid = append(v.Avoid, "node.id!="+n.ID)
	}
	if !canStart {
		n, state := at.have[0], "down"
		if n.Spec.Availability == swarm.NodeAvailabilityDrain {
			state = "drained"
		}
		v.Wait = statuscode.WaitsForPath.Text(nodeName(snap, n.ID), v.MissingPaths, state)
		if !path.IsAbs(at.missing[0]) {
			v.Wait = statuscode.WaitsForVolume.Text(nodeName(snap, n.ID), v.MissingPaths, "the node is "+state)
		}
	}
	return v
}

// lacksOnlyRemoteData reports whether a task's node no longer has one of its external volumes, and nothing else keeps
// the task there: no node has data of its own under any name that pins it, as with NFS.
func lacksOnlyRemoteData(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task, node string) bool {
	n, external := snap.Node(node), bindsource.NeededVolumes(snap, s, &t.Spec)
	isMissing := func(name string) bool { return bindsource.Is(bindsource.Missing, n, name) }
	if n == nil || !slices.ContainsFunc(external, isMissing) {
		return false
	}
	mayBeLocal := func(name string) bool { return !slices.Contains(external, name) || len(snap.VolumeNodes(name)) > 0 }
	return !slices.ContainsFunc(Pins(snap, s, t), mayBeLocal) &&
		!slices.ContainsFunc(t.Spec.ContainerSpec.Mounts, HasNameTemplate)
}

// lacksExternalData reports whether all volumes that a service's replicas have in common are external, and a node lacks
// one. No replica can then start there without the others' data.
func lacksExternalData(snap *cluster.Snapshot, s *cluster.Service, n *cluster.Node) bool {
	external := bindsource.NeededVolumes(snap, s, &s.Spec.TaskTemplate)
	missing, _ := missingOn(snap, s, n, external)
	isOwn := func(name string) bool { return !slices.Contains(external, name) }
	return len(missing) > 0 && !slices.ContainsFunc(commonVolumes(s), isOwn)
}

// onlyOn returns a service's paths that only this node is known to have: either those that can move, or the others.
func onlyOn(snap *cluster.Snapshot, s *cluster.Service, node string, movable bool) []string {
	paths := slices.DeleteFunc(bindsource.Needed(snap, s, &s.Spec.TaskTemplate), func(path string) bool {
		return isListed(snap, s.Spec.Labels[cluster.LabelStack], path) != movable
	})
	at := nodesWithSources(snap, s, &s.Spec.TaskTemplate, paths)
	isAlternative := func(n *cluster.Node) bool { return n.ID != node && keepsTasks(n) }
	if !slices.Contains(at.have, snap.Node(node)) || slices.ContainsFunc(at.have, isAlternative) {
		return nil
	}
	return union(at.missing, at.unknown)
}
