package warnings

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

func TestWrittenDataOfACrashLoop(t *testing.T) {
	const all = "[/data /settings.php]"
	for name, c := range map[string]struct {
		level cluster.FeatureLevel
		state swarm.NodeState
		want  string
	}{
		"the node has reported": {cluster.CurrentFeatureLevel, swarm.NodeStateReady, "[/data]"},
		"the node is down":      {cluster.CurrentFeatureLevel, swarm.NodeStateDown, all},
		"the node is too old":   {6, swarm.NodeStateReady, all},
	} {
		n, svc, failed, next := &cluster.Node{}, &cluster.Service{}, &cluster.Task{}, &cluster.Task{}
		n.ID, n.Status.State, n.Description = "n", c.state, cluster.WithFeatureLevel(n.Description, c.level)
		svc.ID, svc.Spec.Name, svc.Spec.Labels = "s", "wiki_web", map[string]string{cluster.LabelStack: "wiki"}
		paths := []string{"/data", "/settings.php"}
		failed.ID, failed.ServiceID, failed.NodeID, failed.Status.State = "t1", "s", "n", swarm.TaskStateFailed
		next.ID, next.ServiceID, next.Status.State = "t2", "s", swarm.TaskStatePending
		failed.Labels, next.Labels = replicadata.WithPaths(nil, paths, paths[:1]), replicadata.WithPaths(nil, paths, nil)
		state := cluster.NewState()
		if _, err := state.Apply(&cluster.Txn{Changes: []cluster.Change{
			cluster.CreateOf(n), cluster.CreateOf(svc), cluster.CreateOf(failed), cluster.CreateOf(next),
			cluster.CreateOf(&cluster.Release{ID: "r", Stack: "wiki"}),
		}}, 1); err != nil {
			t.Fatal(err)
		}
		if got, err := AnonymousData(t.Context(), nil, state.Snapshot(), svc); err != nil || fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, %v, want %s", name, got, err, c.want)
		}
	}
}
