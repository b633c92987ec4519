package readiness_test

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

// The snapshot is all that a new leader has.
func TestHealthGraceFollowsTheLastGoodStart(t *testing.T) {
	const s = time.Second
	began := time.Unix(1e9, 0)
	for _, c := range []struct {
		name, stack string
		state       swarm.TaskState
		took, want  time.Duration
	}{
		{"a running replica", "shop", swarm.TaskStateRunning, 20 * s, 40 * s},
		{"the ready timeout", "shop", swarm.TaskStateRunning, 200 * s, 300 * s},
		{"a later report", "shop", swarm.TaskStateRunning, time.Hour, 60 * s},
		{"no replica", "shop", swarm.TaskStateShutdown, 20 * s, 60 * s},
		{"Docker's stack", "other", swarm.TaskStateRunning, 20 * s, 0},
	} {
		node, release := &cluster.Node{}, &cluster.Release{ID: "r", Stack: "shop", State: cluster.ReleaseSucceeded}
		node.ID, node.Status.State = "n1", swarm.NodeStateReady
		release.CreatedAt, release.UpdatedAt = began, began.Add(30*s)
		old, svc := task("old", version(1, ""), c.state), version(2, "")
		old.CreatedAt, old.AppliedAt, svc.Spec.Labels[stacklabel.Key] = began, began.Add(c.took), c.stack
		next := task("new", svc, swarm.TaskStateAssigned)
		if got, _ := readiness.Of(snapshot(node, release, svc, old, next), svc, next, nil); got.HealthGrace != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got.HealthGrace, c.want)
		}
	}
}
