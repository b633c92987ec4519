package releases

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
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

// checkProjectFiles refuses to return to the bind mount of project files that are not where the service runs. While no
// service mounts them, as after an upload has replaced them, they neither move nor are backed up.
func (b *rollback) checkProjectFiles(old, next *cluster.Service) error {
	stillMounted := hostdata.Mounted(next.Spec.Labels, &old.Spec.TaskTemplate)
	for _, h := range hostdata.Of(&next.Spec) {
		if !h.ReadOnly || slices.Contains(stillMounted, h) || next.Spec.Mode.Replicated == nil {
			continue
		}
		task := volumeplace.Next(b.snap, next, volumeplace.SingleSlot(b.snap, next))
		required := volumeplace.IndexOf(b.snap).Decide(b.snap, next, task).Node
		canRun := func(id string) bool {
			n := b.snap.Node(id)
			isInService := n != nil && n.Spec.Availability != swarm.NodeAvailabilityDrain
			return isInService && (required == "" || required == id)
		}
		switch nodes := b.snap.VolumeNodes(h.Volume); {
		case len(nodes) == 0: // removing the volume keeps the files
			b.notef("%s mounts %s again, and starts only if its node has that path.", next.Spec.Name, h.Path)
		case !slices.ContainsFunc(nodes, canRun):
			return fmt.Errorf("it would mount %s, which was left on a node where the service cannot run now; "+
				"deploy that version from its directory instead", h.Path)
		}
	}
	return nil
}
