package orchestrator

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestAGlobalServiceGivesUpOnlyWhereItShouldRun(t *testing.T) {
	for name, c := range map[string]struct {
		edit    func(*cluster.Node)
		givenUp int
	}{
		"ready":   {func(*cluster.Node) {}, 1},
		"down":    {func(n *cluster.Node) { n.Status.State = swarm.NodeStateDown }, 0},
		"drained": {func(n *cluster.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain }, 0},
	} {
		s := newSim(t)
		s.do("node add n1; crash app:1; service w global restart=none; run 1m")
		s.editNode("n1", c.edit)
		snap := s.state.Snapshot()
		if got := EndedReplicas(snap, snap.Service("w")).GivenUp; len(got) != c.givenUp {
			t.Errorf("%s: %d replicas are given up, want %d:\n%s", name, len(got), c.givenUp, s.table())
		}
	}
}
