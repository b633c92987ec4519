package volumeplace

import (
	"fmt"
	"maps"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file has the warnings about pinned placement groups: services that must share one particular node, because their
// data is in a host directory.

// PinnedTo returns sentences about the services that cannot leave a node, because no deployment has listed their
// directories as host data.
func PinnedTo(snap *cluster.Snapshot, node string) []string {
	unlisted := func(s *cluster.Service) []string { return UnlistedOn(snap, &s.Spec, node) }
	return pathSentences(snap, node, unlisted, "to make it movable, upgrade all nodes and deploy the stack again")
}

// pathWarnings returns sentences about all services that a drain or removal of a node leaves without their host paths.
func pathWarnings(snap *cluster.Snapshot, node string) []string {
	listed := func(s *cluster.Service) (paths []string) {
		if OptsOut(&s.Spec) {
			return onlyOn(snap, s, node, true)
		}
		for _, h := range hostdata.Of(&s.Spec) {
			if isCreated(&s.Spec, h) {
				continue
			}
			if slices.Equal(snap.VolumeNodes(h.Volume), []string{node}) || NodeOfPaths(snap, &s.Spec) == node {
				paths = append(paths, h.Path)
			}
		}
		return paths
	}
	advice := "to take it along, drain the node with --move-volumes while it is up; if the node is lost, run " +
		FromBackup("VOLUME") + " for each path's volume, as 'miniswarm backup --check FILE' lists them"
	unmanaged := func(s *cluster.Service) []string {
		if len(UnlistedOn(snap, &s.Spec, node)) > 0 {
			return nil
		}
		return onlyOn(snap, s, node, false)
	}
	return slices.Concat(PinnedTo(snap, node), pathSentences(snap, node, listed, advice),
		pathSentences(snap, node, unmanaged,
			"no other available node is known to have it, so provide it on one, or remove the mount"))
}

func pathSentences(
	snap *cluster.Snapshot, node string, pathsOf func(*cluster.Service) []string, advice string,
) (sentences []string) {
	services := make(map[string][]string) // by their paths
	for s := range snap.Services() {
		if paths := pathsOf(s); len(paths) > 0 && Concurrency(&s.Spec) > 0 {
			services[list(paths)] = append(services[list(paths)], s.Spec.Name)
		}
	}
	for _, paths := range slices.Sorted(maps.Keys(services)) {
		sentences = append(sentences, fmt.Sprintf("%s can run only on %s, because of the data in %s; %s",
			list(services[paths]), nodeName(snap, node), paths, advice))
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
				"in its directory %s there", s.Spec.Name, nodeName(snap, g.NodeOf(snap, dir)), dir))
		}
	}
	return warnings
}
