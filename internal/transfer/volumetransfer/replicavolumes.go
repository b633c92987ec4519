package volumetransfer

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// Replica volumes are anonymous volumes and writable files (package replicadata). They move like other volumes. This
// file leaves out those without data.

// disposable returns the user's replica volumes that a transfer need not take along.
func disposable(snap *cluster.Snapshot, u user, node string) (names []string) {
	for _, v := range replicadata.Volumes(u.task) {
		// Some programs, such as Redis, save their data when they stop. It costs no downtime to wait for that if the
		// only replica stops before its successor starts anyway.
		mayBeWrittenLast := !v.Config && replicadata.IsSingle(u.service) && stopsFirst(u.service)
		if !v.Written && !mayBeWrittenLast && !slices.Contains(snap.VolumeNodes(v.Name), node) {
			names = append(names, v.Name)
		}
	}
	return names
}

func stopsFirst(s *cluster.Service) bool {
	return s.Spec.UpdateConfig == nil || s.Spec.UpdateConfig.Order != swarm.UpdateOrderStartFirst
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
