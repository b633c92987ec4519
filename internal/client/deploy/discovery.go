package deploy

import (
	"context"
	"errors"

	"github.com/docker/cli/opts"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// The container label miniswarm.socket=discover restricts a mounted Docker socket. A leader that is too old for the
// label could expose the whole Docker Engine instead, so this file rejects such services.

var errNoDiscovery = errors.New("miniswarm.socket=discover needs a newer miniswarm: the leader does not know it, and " +
	"the container could get the whole Docker Engine; upgrade miniswarm on the managers to 0.4 or later")

// RequireDiscovery returns an error if the leader is too old for these labels of a container, given as KEY=VALUE.
func RequireDiscovery(ctx context.Context, cl client.APIClient, labels []string) error {
	if !cluster.OnlyDiscovers(&swarm.ContainerSpec{Labels: opts.ConvertKVStringsToMap(labels)}) {
		return nil
	}
	response, err := daemonclient.Check(ctx, cl, api.CheckRequest{})
	if apierror.NoSuchRoute.Caused(err) || err == nil && response.FeatureLevel < cluster.FeatureDiscover.Level {
		return errNoDiscovery
	}
	return err
}

// lostDiscovery names the services whose socket the leader would not restrict.
func lostDiscovery(leader cluster.FeatureLevel, services []swarm.ServiceSpec) (problems []api.Problem) {
	for _, spec := range services {
		if leader < cluster.FeatureDiscover.Level && cluster.OnlyDiscovers(spec.TaskTemplate.ContainerSpec) {
			problems = append(problems, api.Problem{Kind: "service", Name: spec.Name, Message: errNoDiscovery.Error()})
		}
	}
	return problems
}
