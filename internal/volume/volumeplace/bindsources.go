package volumeplace

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

// This file keeps tasks from the nodes that lack a source of their bind mounts (package bindsource).

// sourceNodes divides the nodes that meet a task's constraints by whether they have all of some paths.
type sourceNodes struct {
	have, lack []*cluster.Node
	// missing has the paths that some of the nodes lack.
	missing []string
}

func nodesWithSources(snap *cluster.Snapshot, s *cluster.Service, spec *swarm.TaskSpec, paths []string) sourceNodes {
	var at sourceNodes
	if len(paths) == 0 {
		return at
	}
	constraints := parsed(spec)
	for n := range snap.Nodes() {
		switch missing := missingOn(snap, s, n, paths); {
		case !meets(n, constraints):
		case len(missing) == 0:
			at.have = append(at.have, n)
		default:
			at.lack, at.missing = append(at.lack, n), append(at.missing, missing...)
		}
	}
	slices.Sort(at.missing)
	at.missing = slices.Compact(at.missing)
	return at
}

// missingOn returns those of a service's paths of which a node has no current copy. A move counts before its target
// has reported it.
func missingOn(snap *cluster.Snapshot, s *cluster.Service, n *cluster.Node, paths []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		moves := MovesOf(snap, s.Spec.Labels[stacklabel.Key], path)
		if !bindsource.IsMissing(n, path) {
			return !moves.OutdatedOn(n.ID)
		}
		endedHere := func(o cluster.OutdatedVolume) bool { return o.MovedTo == n.ID }
		return moves != nil && slices.ContainsFunc(moves.Outdated, endedHere)
	})
}

// WithSources restricts an open destination to the nodes that have the paths of a task, and of the members of its
// placement group. If no node has them, the engine's error says more than a pending task would.
func (v Destination) WithSources(
	snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task, members ...*cluster.Service,
) Destination {
	if v.Node != "" || v.Wait != "" {
		return v
	}
	paths := bindsource.Needed(snap, s, &t.Spec)
	for _, member := range members {
		paths = append(paths, bindsource.Needed(snap, member, &member.Spec.TaskTemplate)...)
	}
	at := nodesWithSources(snap, s, &t.Spec, paths)
	if len(at.have) == 0 || len(at.lack) == 0 {
		return v
	}
	v.MissingPaths = list(at.missing)
	for _, n := range at.lack {
		v.Avoid = append(v.Avoid, "node.id!="+n.ID)
	}
	if !slices.ContainsFunc(at.have, keepsTasks) {
		n, state := at.have[0], "down"
		if n.Spec.Availability == swarm.NodeAvailabilityDrain {
			state = "drained"
		}
		v.Wait = statuscode.WaitsForPath.Text(nodeName(snap, n.ID), v.MissingPaths, state)
	}
	return v
}

// onlyOn returns the paths without which a service cannot leave a node: either those that can move, or the others.
func onlyOn(snap *cluster.Snapshot, s *cluster.Service, node string, movable bool) []string {
	paths := slices.DeleteFunc(bindsource.Needed(snap, s, &s.Spec.TaskTemplate), func(path string) bool {
		return isListed(snap, s.Spec.Labels[stacklabel.Key], path) != movable
	})
	at := nodesWithSources(snap, s, &s.Spec.TaskTemplate, paths)
	isAlternative := func(n *cluster.Node) bool { return n.ID != node && keepsTasks(n) }
	if !slices.Contains(at.have, snap.Node(node)) || slices.ContainsFunc(at.have, isAlternative) {
		return nil
	}
	return at.missing
}
