package volumetransfer

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// Replica volumes are anonymous volumes and writable files (package replicadata). They move like other volumes. This
// file leaves out those without data, and handles older nodes.

// disposable returns the user's replica volumes that a transfer need not take along.
func disposable(snap *cluster.Snapshot, u user, node string) (names []string) {
	for _, v := range replicadata.Volumes(u.task) {
		// Some programs, such as Redis, save their data when they stop. It costs no downtime to wait for that if the
		// only replica stops before its successor starts anyway.
		mayBeWrittenLast := !v.Config && replicadata.IsSingle(u.service) && stopsFirst(u.service) && isUpgraded(snap)
		if !v.Written && !mayBeWrittenLast && !slices.Contains(snap.VolumeNodes(v.Name), node) {
			names = append(names, v.Name)
		}
	}
	return names
}

func stopsFirst(s *cluster.Service) bool {
	return s.Spec.UpdateConfig == nil || s.Spec.UpdateConfig.Order != swarm.UpdateOrderStartFirst
}

func isUpgraded(snap *cluster.Snapshot) bool {
	for n := range snap.Nodes() {
		if !replicadata.AreNamedOn(n) {
			return false
		}
	}
	return true
}

// areUnwritten reports whether all the volumes are replica volumes to which their users have not written.
func areUnwritten(users []user, volumes []string) bool {
	var unwritten []string
	for _, u := range users {
		for _, v := range replicadata.Volumes(u.task) {
			if !v.Written {
				unwritten = append(unwritten, v.Name)
			}
		}
	}
	return !slices.ContainsFunc(volumes, func(name string) bool { return !slices.Contains(unwritten, name) })
}

// failsOverWithout reports whether a volume is a replica volume for which its replica would not wait.
func (p *preflight) failsOverWithout(users []user, volume string) bool {
	_, isReplicaVolume := replicadata.Parse(volume)
	return isReplicaVolume && !slices.ContainsFunc(users, func(u user) bool {
		return slices.Contains(volumeplace.Pins(p.snap, u.service, u.task), volume)
	})
}

// noteOldSource names the data that a replica loses by leaving a node of 0.7.
func (p *preflight) noteOldSource(u user, from string) {
	n := p.snap.Node(from)
	holder := replicadata.Holder(p.snap, u.service, replicadata.SlotOf(p.snap, u.service, u.task.Slot, from))
	if holder != nil && n != nil && !replicadata.AreNamedOn(n) {
		p.notef("Replica %s loses any data in %s, because miniswarm on %s is too old to move anonymous volumes and "+
			"writable files. To keep it, upgrade that node first.",
			u.name(), strings.Join(replicadata.Paths(holder), ", "), p.name(from))
	}
}
