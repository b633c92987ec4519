package specs

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// CheckFurtherReplicas refuses additional replicas of a service with a domain if they would not share its local
// volumes: visitors would get different files from each replica. current is nil for a new service. The check is not
// part of [Validate], because it must not block a rollback.
func CheckFurtherReplicas(snap *cluster.Snapshot, spec swarm.ServiceSpec, current *cluster.Service) error {
	if why := volumeplace.SplitSite(snap, current, &cluster.Service{Service: swarm.Service{Spec: spec}}); why != "" {
		return httpapi.InvalidArgumentf("%s", why)
	}
	return nil
}
