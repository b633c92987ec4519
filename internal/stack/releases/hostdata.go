package releases

import (
	"fmt"
	"path"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file has what a rollback does about the paths on the nodes that its release mounts (package hostdata).

// keepHostData gives a spec the host data that later deployments have listed, even if no service mounts it any more.
func (b *rollback) keepHostData(spec *swarm.ServiceSpec) {
	for _, r := range b.stored {
		if r.Number > b.to.Number {
			for _, later := range r.Services {
				spec.Labels = hostdata.Inherit(spec, later.Labels)
			}
		}
	}
	for _, s := range b.services {
		spec.Labels = hostdata.Inherit(spec, s.Spec.Labels)
	}
}

// keepUploads leaves uploaded project files in place of a bind mount whose source is not where the service runs. Once
// an upload has replaced it, that source neither moves nor is backed up.
func (b *rollback) keepUploads(old *cluster.Service, spec *swarm.ServiceSpec) error {
	stillMounted := hostdata.Mounted(spec.Labels, &old.Spec.TaskTemplate)
	for _, h := range hostdata.Of(spec) {
		if !h.ReadOnly || slices.Contains(stillMounted, h) || b.isAvailable(h, old, *spec) {
			continue
		}
		c := *spec.TaskTemplate.ContainerSpec
		c.Mounts, spec.TaskTemplate.ContainerSpec = slices.Clone(c.Mounts), &c
		for i, m := range c.Mounts {
			present := replicadata.MountAt(old.Spec, path.Clean(m.Target))
			switch _, isUploaded := cluster.SentFiles(present); {
			case !hostdata.Contains(h, m):
			case isUploaded:
				c.Mounts[i] = present
				b.notef("%s keeps its current version of %s, because the earlier one is not on its node.", spec.Name, m.Source)
			case len(b.snap.VolumeNodes(h.Volume)) == 0: // removing the volume keeps the files
				b.notef("%s mounts %s again, and starts only if its node has that path.", spec.Name, m.Source)
			default:
				return fmt.Errorf("it would mount %s, which was left on a node where the service cannot run now; "+
					"deploy that version from its directory instead", m.Source)
			}
		}
		spec.Labels = hostdata.WithList(spec.Labels, hostdata.Of(spec))
	}
	return nil
}

// isAvailable reports whether host data is on a node on which the service can run with a spec.
func (b *rollback) isAvailable(h cluster.HostData, old *cluster.Service, spec swarm.ServiceSpec) bool {
	next := *old
	next.Spec = spec
	task := volumeplace.Next(b.snap, &next, volumeplace.SingleSlot(b.snap, &next))
	to := volumeplace.IndexOf(b.snap).Decide(b.snap, &next, task)
	// For example, its other data is where this path is outdated.
	isUndecided := to.Wait != "" && to.Cause != cluster.CauseVolumeMoving
	return !isUndecided && slices.ContainsFunc(b.snap.VolumeNodes(h.Volume), func(id string) bool {
		n := b.snap.Node(id)
		isInService := n != nil && n.Spec.Availability != swarm.NodeAvailabilityDrain
		return isInService && (to.Node == "" || to.Node == id)
	})
}
