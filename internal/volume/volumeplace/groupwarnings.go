package volumeplace

import (
	"fmt"
	"maps"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file has the warnings about pinned placement groups: services that must share one particular node, because their
// data is in a host directory that miniswarm cannot move.

// PinnedTo returns a sentence for each placement group that cannot leave a node, because of a directory there.
func PinnedTo(snap *cluster.Snapshot, node string) (sentences []string) {
	members := make(map[string][]string) // by the group's directories
	for s := range snap.Services() {
		if g, _ := GroupOf(&s.Spec); g.IsPinned() && g.Node == node && Concurrency(&s.Spec) > 0 {
			directories := list(g.Directories)
			members[directories] = append(members[directories], s.Spec.Name)
		}
	}
	for _, directories := range slices.Sorted(maps.Keys(members)) {
		sentences = append(sentences, fmt.Sprintf("%s can run only on %s, because of the data in %s, which miniswarm "+
			"did not create and cannot move; scale to 0, copy it to another node, and deploy with the constraint "+
			"node.hostname==NODE on each service", list(members[directories]), nodeName(snap, node), directories))
	}
	return sentences
}

// unpinned warns of a change that frees a service from a directory which it still mounts.
func unpinned(snap *cluster.Snapshot, old, s *cluster.Service) (warnings []string) {
	if old == nil || InGroup(s) {
		return nil
	}
	g, _ := GroupOf(&old.Spec)
	for _, dir := range g.Directories {
		if Binds(&s.Spec.TaskTemplate, dir) {
			warnings = append(warnings, fmt.Sprintf("%s is no longer pinned to node %s, and can start without the data "+
				"in its directory %s there", s.Spec.Name, nodeName(snap, g.Node), dir))
		}
	}
	return warnings
}
