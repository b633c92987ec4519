package specs

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// validateSocketLabel refuses a label that is meant to keep a service from the cluster's API, and would not.
func validateSocketLabel(spec swarm.ServiceSpec) error {
	if spec.TaskTemplate.ContainerSpec.Labels[cluster.LabelSocket] == "" && spec.Labels[cluster.LabelSocket] != "" {
		return httpapi.InvalidArgumentf("%s must be a label of the service's containers: "+
			"use --container-label, or labels outside of deploy in a Compose file", cluster.LabelSocket)
	}
	return nil
}
