// Package hostdata gives volume names to the host directories and files that a stack mounts, so that they are listed,
// moved and backed up like other volumes.
//
// The mounts stay as they are. "stack deploy" lists the paths in [cluster.LabelHostData], the planner copies the list
// to the service's tasks, and a task's node registers each path as a Docker volume with bind options.
package hostdata

import (
	"encoding/json"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Of returns the host data that a service mounts.
func Of(spec *swarm.ServiceSpec) []cluster.HostData { return Mounted(spec.Labels, &spec.TaskTemplate) }

// Mounted returns those entries in a service's labels that a task's spec mounts. The label can outlast a mount, as
// after "service update --mount-rm".
func Mounted(labels map[string]string, spec *swarm.TaskSpec) (mounted []cluster.HostData) {
	text := labels[cluster.LabelHostData]
	if text == "" || spec.ContainerSpec == nil {
		return nil
	}
	var listed []cluster.HostData
	if json.Unmarshal([]byte(text), &listed) != nil {
		return nil
	}
	for _, h := range listed {
		if slices.ContainsFunc(spec.ContainerSpec.Mounts, func(m mount.Mount) bool { return Contains(h, m) }) {
			mounted = append(mounted, h)
		}
	}
	return mounted
}

// Contains reports whether a mount has all or a part of h.
func Contains(h cluster.HostData, m mount.Mount) bool {
	source := cluster.CreatedFolder(m)
	if m.Type == mount.TypeBind {
		source = m.Source
	}
	return path.IsAbs(h.Path) && strings.HasPrefix(path.Clean(source)+"/", h.Path+"/")
}

// Find returns the host data behind a volume's name. That includes a directory which miniswarm created, and which no
// deployment has listed yet. Paths come only from specs, where an administrator has put them: a node must not choose
// what another node reads or writes.
func Find(snap *cluster.Snapshot, volume string) (found cluster.HostData, ok bool) {
	for s := range snap.Services() {
		for _, h := range Of(&s.Spec) {
			if h.Volume == volume {
				return h, true
			}
		}
		if c := s.Spec.TaskTemplate.ContainerSpec; c != nil {
			for _, m := range c.Mounts {
				if dir := cluster.CreatedFolder(m); m.Source == volume && dir != "" {
					found, ok = cluster.HostData{Volume: volume, Path: dir}, true
				}
			}
		}
	}
	return found, ok
}
