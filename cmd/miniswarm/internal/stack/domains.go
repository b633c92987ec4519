package stack

import (
	"context"
	"errors"
	"net/http"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
)

var errNoDomains = errors.New("a domain needs a newer miniswarm: the leader would store its label and serve nothing; " +
	"upgrade miniswarm on the managers")

// RequireDomains returns an error if the leader is known to be too old for domains.
func RequireDomains(ctx context.Context, cl client.APIClient) error {
	answer, err := daemonclient.Check(ctx, cl, api.CheckRequest{})
	refusal, refused := errors.AsType[*daemonclient.RefusalError](err)
	if refused && refusal.Status == http.StatusNotFound ||
		err == nil && answer.FeatureLevel < cluster.FeatureDomains.Level {
		return errNoDomains
	}
	return nil // the request that follows reports other errors
}

// lostDomains names the services whose domains an old leader would ignore.
func lostDomains(services []swarm.ServiceSpec) (problems []api.Problem) {
	for _, spec := range services {
		if cluster.HasDomain(spec.Labels) {
			problems = append(problems, api.Problem{Kind: "service", Name: spec.Name, Message: errNoDomains.Error()})
		}
	}
	return problems
}
