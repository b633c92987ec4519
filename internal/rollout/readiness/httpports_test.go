package readiness_test

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

func TestAnHTTPPortInheritsFromTheOneThatItReplaces(t *testing.T) {
	for ports, want := range map[string]bool{
		"8080 expose=8080/http": true, "80 8080 expose=80/http,8080/http": false, "8080": false,
	} {
		node, old, svc := readyNode(), version(1, "80 expose=80/http"), version(2, ports)
		node.Description, svc.PreviousSpec = cluster.WithFeatureLevel(node.Description, 8), &old.Spec
		snap := snapshot(node, svc, task("old", old, swarm.TaskStateRunning))
		next := task("new", svc, swarm.TaskStateAssigned)
		b, _ := readiness.Observe(snap, svc, next, &replicas{does: map[string]string{"old": "80 web:80:80!2"}})
		isProbed := func(e protocol.Expectation) bool { return e.Target.Port == 8080 && e.Response == protocol.Answers }
		if got := b.Expected(snap, next, svc.Spec.Labels); slices.ContainsFunc(got, isProbed) != want {
			t.Errorf("%s: got %v", ports, got)
		}
	}
}
