package dispatcher

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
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
