package dispatcher

import (
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

// sourcesOf is [bindsource.Needed] or [bindsource.NeededVolumes].
type sourcesOf func(*cluster.Snapshot, *cluster.Service, *swarm.TaskSpec) []string

// sentSources tracks the paths or external volumes whose absence a node must report.
type sentSources struct {
	sent  []string
	index uint64
}

// difference returns all paths, or nil if the node has been sent them.
func (s *sentSources) difference(snap *cluster.Snapshot, needed sourcesOf) []string {
	index := max(snap.Modified(cluster.KindService), snap.Modified(cluster.KindRelease))
	if index == s.index {
		return nil
	}
	s.index = index
	paths := []string{}
	for service := range snap.Services() {
		paths = append(paths, neededSources(snap, service, needed)...)
	}
	slices.Sort(paths)
	if paths = slices.Compact(paths); slices.Equal(paths, s.sent) {
		return nil
	}
	s.sent = paths
	return paths
}

// neededSources returns the paths of a service, which may be nil, and those that its rollback would need.
func neededSources(snap *cluster.Snapshot, service cluster.Object, needed sourcesOf) (paths []string) {
	if s, ok := service.(*cluster.Service); ok {
		paths = needed(snap, s, &s.Spec.TaskTemplate)
		if s.PreviousSpec != nil {
			paths = append(paths, needed(snap, s, &s.PreviousSpec.TaskTemplate)...)
		}
	}
	return paths
}

// changesSources reports whether nodes must report other paths or volumes after the change of a service.
func changesSources(snap *cluster.Snapshot, old, next cluster.Object) bool {
	return slices.ContainsFunc([]sourcesOf{bindsource.Needed, bindsource.NeededVolumes}, func(needed sourcesOf) bool {
		return !slices.Equal(neededSources(snap, old, needed), neededSources(snap, next, needed))
	})
}

// withExternalVolumes returns the task to send to its node, with [cluster.LabelExternalVolumes].
func withExternalVolumes(snap *cluster.Snapshot, t *cluster.Task, n *cluster.Node) *cluster.Task {
	names := bindsource.RequiredVolumes(snap, t, n)
	if len(names) == 0 {
		return t
	}
	out := *t
	out.Labels = map[string]string{cluster.LabelExternalVolumes: strings.Join(names, ",")}
	maps.Copy(out.Labels, t.Labels)
	return &out
}
