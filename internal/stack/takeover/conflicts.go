package takeover

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// isSameProject tells the stack's project from others in its directory, such as staging or a backup tool.
func (f Facts) isSameProject(p api.ComposeProject) bool {
	if p.Name == f.Stack { // any file in the directory gets that name
		return !f.isDeployed() || f.sharesService(p) || len(f.sharedNetworks(p)) > 0
	}
	return slices.ContainsFunc(p.Containers, func(c api.ComposeContainer) bool {
		_, isInStack := f.Services[c.Service]
		return isInStack && len(f.sharedWith(c))+len(f.sharedNetworks(p)) > 0
	})
}

func (f Facts) sharesService(p api.ComposeProject) bool {
	return slices.ContainsFunc(p.Containers, func(c api.ComposeContainer) bool {
		_, isInStack := f.Services[c.Service]
		return isInStack
	})
}

// conflicts names what keeps the stack from starting beside the project. Stopped containers matter only to services
// that are not deployed yet.
func (f Facts) conflicts(p api.ComposeProject) (all []string) {
	if isRunning(p) || !f.isDeployed() {
		all = f.sharedNetworks(p)
	}
	for _, c := range p.Containers {
		if c.Running || c.StartsAtBoot && f.isNew(c) {
			all = append(all, f.sharedWith(c)...)
		}
		for _, m := range c.Mounts {
			if f.isNew(c) && isLendable(m) && !m.Empty && f.Services[c.Service].hasReplicaVolume(m.Target) {
				all = append(all, fmt.Sprintf("the anonymous volume %s of %s", m.Target, c.Service))
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (f Facts) sharedNetworks(p api.ComposeProject) (shared []string) {
	for _, n := range p.Networks {
		if slices.Contains(f.Networks, n.Name) {
			shared = append(shared, "network "+n.Name)
		}
	}
	return shared
}

// sharedWith names the data and the ports that a container has in common with the stack.
func (f Facts) sharedWith(c api.ComposeContainer) (shared []string) {
	for _, s := range f.Services {
		for _, theirs := range c.Mounts {
			if slices.ContainsFunc(s.mounts(), func(m mount.Mount) bool { return sharesData(m, theirs) }) {
				shared = append(shared, describe(theirs))
			}
		}
		for _, ours := range s.ports() {
			if slices.ContainsFunc(c.Ports, func(p swarm.PortConfig) bool { return cluster.PortsOverlap(p, ours) }) {
				shared = append(shared, fmt.Sprint("port ", ours.PublishedPort))
			}
		}
	}
	return shared
}

func sharesData(ours mount.Mount, theirs api.ComposeMount) bool {
	isWritten := !ours.ReadOnly || !theirs.ReadOnly
	return sourceOf(ours) == theirs.Source && isWritten && !isSystemPath(theirs) && !isConfigFile(theirs)
}

// sourceOf returns a mount's source in the form of [api.ComposeMount].
func sourceOf(m mount.Mount) string {
	if m.Type == mount.TypeBind {
		return path.Clean(m.Source)
	}
	return cmp.Or(cluster.CreatedFolder(m), m.Source)
}

func isSystemPath(m api.ComposeMount) bool { return hostdata.IsSystemPath(m.Source) }

func isConfigFile(m api.ComposeMount) bool {
	return path.IsAbs(m.Source) && replicadata.IsConfigFile(m.Source)
}

func isLendable(m api.ComposeMount) bool {
	return m.Anonymous && !m.ReadOnly && !replicadata.IsScratch(m.Target)
}

func isRunning(p api.ComposeProject) bool {
	return slices.ContainsFunc(p.Containers, func(c api.ComposeContainer) bool { return c.Running })
}

func describe(m api.ComposeMount) string {
	if path.IsAbs(m.Source) {
		return m.Source
	}
	return "volume " + m.Source
}
