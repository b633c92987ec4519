package contents

import (
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// Includes predicts from the specs of a stack's services whether backups will have what s writes to a mount.
func Includes(stack []*cluster.Service, s *cluster.Service, m mount.Mount) bool {
	if replicadata.IsReplicaVolume(m) {
		facts := Facts{Declared: map[string][]string{s.Spec.TaskTemplate.ContainerSpec.Image: {m.Target}}}
		return slices.Contains(facts.ReplicaPaths(s), path.Clean(m.Target))
	}
	var users []use
	isPlainVolume := volumeplace.IsLocal(m) && device(m) == ""
	for _, peer := range stack {
		for _, h := range hostdata.Of(&peer.Spec) {
			if hostdata.Contains(h, m) {
				users = append(users, use{service: peer, host: h})
			}
		}
		for _, other := range peer.Spec.TaskTemplate.ContainerSpec.Mounts {
			if isPlainVolume && other.Source == m.Source {
				users = append(users, use{service: peer, mount: other})
			}
		}
	}
	return len(users) > 0 && !areExcluded(users)
}
