package specs

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// CheckFurtherReplicas refuses replicas that would serve a site without its data. It is not part of [Validate], because
// nothing may hold up a rollback.
func CheckFurtherReplicas(snap *cluster.Snapshot, spec swarm.ServiceSpec, current *cluster.Service) error {
	if why := volumeplace.SplitSite(snap, current, &cluster.Service{Service: swarm.Service{Spec: spec}}); why != "" {
		return httpapi.InvalidArgumentf("%s", why)
	}
	return nil
}
