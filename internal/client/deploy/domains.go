package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// This file rejects services whose domain labels a leader with an older miniswarm (a lower feature level) would store
// but ignore. A rule is a further label that configures how the reverse proxy serves a domain, such as basic auth.

var (
	errNoDomains = errors.New("a domain needs a newer miniswarm: the leader would store its label and serve nothing; " +
		"upgrade miniswarm on the managers to 0.3 or later")
	errNoRules = errors.New("a rule for a domain needs a newer miniswarm: the leader would store its label and serve " +
		"the domain without it; upgrade miniswarm on the managers to 0.4 or later")
)

// ignoredBy returns an error if a leader of this level would ignore the domains or the rules in a service's labels.
func ignoredBy(leader cluster.FeatureLevel, labels map[string]string) error {
	switch {
	case leader < cluster.FeatureDomains.Level && cluster.HasDomain(labels):
		return errNoDomains
	case leader < cluster.FeatureDomainRules.Level && cluster.SetsDomainRule(labels):
		return errNoRules
	}
	for _, f := range cluster.ProxyFeatures(labels) {
		if leader < f.Level {
			return fmt.Errorf("%s needs a newer miniswarm than the leader has; upgrade miniswarm on every node to "+
				"%s or later", f.Name, f.Level.MinVersion())
		}
	}
	return nil
}

// RequireDomains returns an error if the leader is too old for the domains or the rules in a service's labels.
func RequireDomains(ctx context.Context, cl client.APIClient, labels map[string]string) error {
	if ignoredBy(cluster.BaseFeatureLevel, labels) == nil {
		return nil
	}
	response, err := daemonclient.Check(ctx, cl, api.CheckRequest{})
	if refusal, ok := errors.AsType[*daemonclient.RefusalError](err); err == nil ||
		ok && refusal.Status == http.StatusNotFound {
		return ignoredBy(response.FeatureLevel, labels)
	}
	if cluster.SetsDomainRule(labels) {
		return err // an old leader may be back in time for the next request
	}
	return nil // the request that follows reports other errors
}

// lostDomains names the services whose domains or rules the leader would ignore.
func lostDomains(leader cluster.FeatureLevel, services []swarm.ServiceSpec) (problems []api.Problem) {
	for _, spec := range services {
		if err := ignoredBy(leader, spec.Labels); err != nil {
			problems = append(problems, api.Problem{Kind: "service", Name: spec.Name, Message: err.Error()})
		}
	}
	return problems
}
