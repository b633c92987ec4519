package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestANodeThatIsTooOldGetsNoTask(t *testing.T) {
	tasks := map[cluster.FeatureLevel]int{1: 0, cluster.MinFeatureLevel - 1: 0, cluster.MinFeatureLevel: 1}
	for level, want := range tasks {
		n, a := &cluster.Node{}, New()
		n.ID, n.Status.State, n.Description.Engine.EngineVersion = "n", swarm.NodeStateReady, "28.5.0"
		n.Description = cluster.WithFeatureLevel(n.Description, level)
		a.SetNode(n)
		r := a.Place(Group{Task: &cluster.Task{}, N: 1}, time.Time{})
		if len(r.Placements) != want || strings.Contains(r.Explanation, "too old") != (want == 0) {
			t.Errorf("level %d: %v, %q", level, r.Placements, r.Explanation)
		}
	}
}
