package dispatcher

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

// sentSources tracks the paths whose absence a node must report.
type sentSources struct {
	sent  []string
	index uint64
}

// difference returns all paths, or nil if the node has been sent them.
func (s *sentSources) difference(snap *cluster.Snapshot) []string {
	index := max(snap.Modified(cluster.KindService), snap.Modified(cluster.KindRelease))
	if index == s.index {
		return nil
	}
	s.index = index
	paths := []string{}
	for service := range snap.Services() {
		paths = append(paths, neededSources(snap, service)...)
	}
	slices.Sort(paths)
	if paths = slices.Compact(paths); slices.Equal(paths, s.sent) {
		return nil
	}
	s.sent = paths
	return paths
}

// neededSources returns the paths of a service, which may be nil, and those that its rollback would need.
func neededSources(snap *cluster.Snapshot, service cluster.Object) (paths []string) {
	if s, ok := service.(*cluster.Service); ok {
		paths = bindsource.Needed(snap, s, &s.Spec.TaskTemplate)
		if s.PreviousSpec != nil {
			paths = append(paths, bindsource.Needed(snap, s, &s.PreviousSpec.TaskTemplate)...)
		}
	}
	return paths
}
