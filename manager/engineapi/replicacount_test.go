package engineapi

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/settings"
)

func TestADeploymentKeepsACountThatNoFileSets(t *testing.T) {
	w := newWorld(t)
	w.control.put(t, aCluster()...)
	c := *w.control.snapshot().Cluster()
	c.FeatureLevel = cluster.CurrentFeatureLevel
	w.control.put(t, &c, &cluster.Release{ID: "r", Stack: "shop", Number: 1, State: cluster.ReleaseDeploying})
	stored := func() *cluster.Service { return w.control.snapshot().ServiceNamed("web") }
	const none = -1
	for i, step := range []struct {
		deploys     bool
		count, want int
	}{
		{true, 3, 3}, {false, 5, 5}, {true, none, 1}, // the key was removed
		{false, 4, 4}, {true, none, 4}, {true, none, 4},
		{true, 1, 1}, {false, 4, 4}, {true, none, 1},
		{false, 0, 0}, {true, none, 1},
		{false, 4, 4}, {false, none, 1}, // docker stack deploy
	} {
		spec := serviceSpec("web")
		spec.Mode.Replicated = &swarm.ReplicatedService{}
		if step.count != none {
			spec.Mode.Replicated.Replicas = new(uint64(step.count))
		}
		var header []string
		if step.deploys {
			header = []string{api.HeaderRelease, "r"}
		}
		if i == 0 {
			w.do("POST", "/services/create", spec, header...)
			continue
		}
		if step.deploys {
			req := dryrun.Request{Services: []dryrun.Service{{ID: stored().ID, Spec: spec}}, Release: &api.BeginRequest{}}
			plan := must[dryrun.Response](w, http.StatusOK, "POST", "/miniswarm/plan", req)
			if changes := len(plan.Services[0].Changes) > 0; changes != (settings.Replicas(&stored().Spec) != step.want) {
				t.Errorf("step %d: the dry run has %+v", i, plan.Services[0].Changes)
			}
		}
		resp := w.do("POST", fmt.Sprint("/services/web/update?version=", stored().Version.Index), spec, header...)
		if got := settings.Replicas(&stored().Spec); got != step.want || resp.status != http.StatusOK {
			t.Fatalf("step %d: %d replicas, want %d: %s", i, got, step.want, resp.body)
		}
	}
}
