package contents

import (
	"path"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// Facts are what only the nodes know. Where one is absent, a writable mount counts as data.
type Facts struct {
	// Declared has the paths that each image declares as a VOLUME.
	Declared map[string][]string
	// Written has, by service ID, the [Facts.ReplicaPaths] with data. It is newer than the tasks' labels.
	Written map[string][]string
	// Nodes describes the host paths from [Questions].
	Nodes []api.NodeSources
}

// Questions returns the images and the host paths about which a plan needs facts.
func Questions(snap *cluster.Snapshot) (images, paths []string) {
	for _, s := range containerServices(snap) {
		images = append(images, s.Spec.TaskTemplate.ContainerSpec.Image)
		for _, m := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
			if mayBindData(m) && !isListed(s, m) {
				paths = append(paths, path.Clean(m.Source))
			}
		}
	}
	slices.Sort(images)
	slices.Sort(paths)
	return slices.Compact(images), slices.Compact(paths)
}
