package deploy

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// lostAliases warns of the services whose container_name an old leader would store without making it a DNS alias.
func lostAliases(services []swarm.ServiceSpec) (problems []api.Problem) {
	for _, spec := range services {
		if alias := spec.Labels[settings.Alias.Label]; alias != "" {
			problems = append(problems, api.Problem{
				Kind: "service", Name: spec.Name, Warning: true,
				Message: "containers find it as " + alias + " only once miniswarm is upgraded on the managers",
			})
		}
	}
	return problems
}
