package dispatcher

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

func baselineScene(managerLevel cluster.FeatureLevel, objects ...cluster.Object) *cluster.Snapshot {
	state, manager := cluster.NewState(), node("m")
	manager.RaftID, manager.Description = 1, cluster.WithFeatureLevel(manager.Description, managerLevel)
	for _, o := range append(objects, manager, &cluster.Cluster{FeatureLevel: 7}) {
		state.Restore(o)
	}
	return state.Snapshot()
}

func TestOnlyTheStartOfAGoodReleaseIsStored(t *testing.T) {
	const before, slow = 20 * time.Second, 40 * time.Second
	for name, c := range map[string]struct {
		oldManager, isRestart, failed, rolledBack bool
		took, want                                time.Duration
	}{
		"slower":      {took: slow, want: slow},
		"quick":       {},
		"old manager": {oldManager: true, took: slow, want: before},
		"restart":     {isRestart: true, took: slow, want: before},
		"failed":      {failed: true, want: before},
		"rolled back": {rolledBack: true, want: before},
	} {
		svc, task, level := &cluster.Service{}, &cluster.Task{}, cluster.CurrentFeatureLevel
		svc.ID, svc.Spec.Labels = "web", map[string]string{stacklabel.Key: "shop"}
		task.ServiceID, task.ServiceAnnotations, task.Status.State = svc.ID, svc.Spec.Annotations, swarm.TaskStateStarting
		release := &cluster.Release{ID: "r", Stack: "shop", Number: 1, State: cluster.ReleaseRollingOut}
		switch {
		case c.oldManager:
			level = 7
		case c.isRestart:
			release.State = cluster.ReleaseSucceeded
		case c.failed:
			svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
		case c.rolledBack:
			task.Spec.ContainerSpec = &swarm.ContainerSpec{Image: "broken"}
		}
		var stored cluster.Object = &cluster.Baseline{ID: svc.ID, SlowStart: before}
		snap, b := baselineScene(level, svc, release, stored), baselines{services: map[string]*observedService{}}
		b.service(svc.ID).set(snap, svc, "observed", nil)
		for _, took := range []time.Duration{c.took, 0} { // the slowest replica counts
			running := swarm.TaskStatus{State: swarm.TaskStateRunning}
			b.noteStart(snap, task, protocol.TaskStatus{Status: running, SlowStart: took})
		}
		stored = b.unstored(snap)[0].Object
		// The next update may have another leader, and no old replica.
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
		if got, _ := readiness.Of(baselineScene(level, svc, release, stored), svc, task, nil); got.HealthGrace != 2*c.want {
			t.Errorf("%s: the grace is %s, want %s", name, got.HealthGrace, 2*c.want)
		}
	}
}

func TestHTTPPortsAreNotStoredBesideAnOlderManager(t *testing.T) {
	for level, want := range map[cluster.FeatureLevel]int{7: 1, 8: 2} {
		svc := &cluster.Service{Service: swarm.Service{ID: "web"}}
		snap, b := baselineScene(level, svc), baselines{services: map[string]*observedService{}}
		b.service(svc.ID).set(snap, svc, "v1", readiness.Baseline{{Name: "web:80"}, {Name: "a.test"}})
		stored, kept := b.unstored(snap)[0].Object.(*cluster.Baseline).Ports, b.of(snap, svc.ID)
		if len(stored) != want || kept[0].Name != "web:80" {
			t.Errorf("level %d: stored %v, and kept %v", level, stored, kept)
		}
	}
}
