package bindsource

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/template"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file finds the volumes that a Compose file declares as external. Like the source of a bind mount, such a volume
// must exist. The engine would create an empty local one, even in place of an NFS volume.

// ExternalMounts returns the mounts of external volumes. c may be nil. The specs of all releases tell them by their
// options: a stack's own volumes have its label, and those of --mount have no options, or a DriverConfig.
func ExternalMounts(c *swarm.ContainerSpec) (mounts []mount.Mount) {
	if c == nil {
		return nil
	}
	for _, m := range c.Mounts {
		o := m.VolumeOptions
		isExternal := m.Type == mount.TypeVolume && o != nil && len(o.Labels) == 0 && o.DriverConfig == nil
		isOfOneTask := m.Source == "" || strings.Contains(m.Source, ".Task.ID") || strings.Contains(m.Source, ".Task.Name")
		if isExternal && !isOfOneTask {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// VolumeName returns the name that a mount's volume has for a task on a node.
func VolumeName(m mount.Mount, t *cluster.Task, n *cluster.Node) string {
	c := template.ContextOf(t, n.ID, n.Description)
	name, _ := c.Text(m.Source, nil) // the node rejects an invalid template
	return name
}

// RequiredVolumes returns the external volumes without which a task must not start on a node. Stacks of Docker's
// commands have none.
func RequiredVolumes(snap *cluster.Snapshot, t *cluster.Task, n *cluster.Node) (names []string) {
	for _, m := range ExternalMounts(t.Spec.ContainerSpec) {
		names = append(names, VolumeName(m, t, n))
	}
	if s := snap.Service(t.ServiceID); len(names) == 0 || s == nil || !replicadata.HasReleases(snap, s) {
		return nil
	}
	return names
}

// NeededVolumes is [Needed] for external volumes. Nodes do not report those with a template.
func NeededVolumes(snap *cluster.Snapshot, s *cluster.Service, spec *swarm.TaskSpec) (names []string) {
	for _, m := range ExternalMounts(spec.ContainerSpec) {
		names = append(names, m.Source)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return strings.Contains(name, "{{") })
	if len(names) == 0 || !avoidsNodes(snap, s) {
		return nil
	}
	return names
}
