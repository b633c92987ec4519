package specs

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// CheckFurtherReplicas refuses additional replicas that would lack a service's data, see [volumeplace.Split]. current
// is nil for a new service. The check is not part of [Validate], because it must not block a rollback.
func CheckFurtherReplicas(
	snap *cluster.Snapshot, spec swarm.ServiceSpec, current *cluster.Service, isEmpty func(volumeplace.Place) bool,
) error {
	if current == nil {
		return nil
	}
	next := *current
	next.Spec = spec
	if why := volumeplace.Split(snap, current, &next, isEmpty); why != "" {
		return httpapi.InvalidArgumentf("%s", why)
	}
	return nil
}
