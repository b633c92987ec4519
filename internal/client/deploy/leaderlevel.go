package deploy

import (
	"context"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// A leader stores labels that it does not know, and ignores them. That could leave a domain without its password, or
// give a container the whole Docker Engine. So clients refuse a leader that is too old.

// checkLeaderLevel returns an error if a leader of a level is too old for a feature, or for any change.
func checkLeaderLevel(leader cluster.FeatureLevel, f cluster.Feature) error {
	if f = f.Or(cluster.FeatureAnything); leader < f.Level {
		return &cluster.FeatureLevelError{Feature: f, Nodes: []string{"the managers"}}
	}
	return nil
}

// RequireLeader returns an error if the leader's release is older than the previous one.
func RequireLeader(ctx context.Context, cl client.APIClient) error {
	response, err := daemonclient.Check(ctx, cl, api.CheckRequest{})
	if err != nil && !apierror.NoSuchRoute.Caused(err) {
		return err
	}
	return checkLeaderLevel(response.FeatureLevel, cluster.Feature{})
}

// lostSettings names the settings that the leader is too old for.
func (f *facts) lostSettings() (problems []api.Problem) {
	for _, spec := range f.declared {
		if err := checkLeaderLevel(f.leader.FeatureLevel, cluster.FeatureOf(&spec)); err != nil {
			problems = append(problems, api.Problem{Kind: "service", Name: spec.Name, Message: err.Error()})
		}
	}
	return problems
}
