package scenario

import (
	"fmt"
	"path"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/stack/grouping"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
)

// formGroups returns the labels of the placement groups (services that must share a node) that a real deployment would
// form, so that a simulated one places its services in the same way.
func formGroups(w *simulate.World, services []swarm.ServiceSpec) (map[string]string, error) {
	d := grouping.Deployment{Services: services}
	d.Directories = assumedDirectories(w.Snapshot(), services)
	result := grouping.Assign(w.Snapshot(), d, w.Now())
	for _, p := range result.Problems {
		if !p.Warning {
			return nil, fmt.Errorf("deploy %s: %s", p.Name, p.Message)
		}
		w.Notef("%s: %s", p.Name, p.Message)
	}
	return result.Labels, nil
}

// assumedDirectories guesses the data directories from the paths of bind mounts, because simulated nodes have no files.
func assumedDirectories(snap *cluster.Snapshot, services []swarm.ServiceSpec) map[string][]api.HostDirectory {
	var nodes []string
	for n := range snap.Nodes() {
		nodes = append(nodes, n.ID)
	}
	isData := make(map[string]bool)
	for _, spec := range services {
		for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
			if m.Type == mount.TypeBind && !m.ReadOnly {
				isData[path.Clean(m.Source)] = projectfiles.LooksLikeData(path.Clean(m.Source))
			}
		}
	}
	directories := make(map[string][]api.HostDirectory)
	for _, spec := range services {
		for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
			if source := path.Clean(m.Source); m.Type == mount.TypeBind && isData[source] {
				directories[spec.Name] = append(directories[spec.Name], api.HostDirectory{Path: source, Nodes: nodes})
			}
		}
	}
	return directories
}
