package readiness_test

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

// The tasks of a lost node still count as running. They must not use up the few replicas that are asked.
func TestOnlyReplicasOnReadyNodesAreAsked(t *testing.T) {
	const removed swarm.NodeState = "removed"
	for state, want := range map[swarm.NodeState]string{
		swarm.NodeStateReady: "a", swarm.NodeStateDown: "d", swarm.NodeStateUnknown: "d",
		swarm.NodeStateDisconnected: "d", removed: "d",
	} {
		svc, ready, other := version(2, "80"), &cluster.Node{}, &cluster.Node{}
		ready.ID, ready.Status.State = "n1", swarm.NodeStateReady
		other.ID, other.Status.State = "n2", state
		next := task("new", svc, swarm.TaskStateAssigned)
		next.Replaces = "a"
		changes := []cluster.Change{cluster.CreateOf(ready), cluster.CreateOf(svc), cluster.CreateOf(next)}
		if state != removed {
			changes = append(changes, cluster.CreateOf(other))
		}
		for i, node := range []string{"n2", "n2", "n2", "n1"} {
			old := task("abcd"[i:i+1], version(1, "80"), swarm.TaskStateRunning)
			old.Slot, old.NodeID = i+1, node
			changes = append(changes, cluster.CreateOf(old))
		}
		store := cluster.NewState()
		if _, err := store.Apply(&cluster.Txn{Time: time.Now(), Changes: changes}, 1); err != nil {
			t.Fatal(err)
		}
		ask := &replicas{does: map[string]string{"a": "80", "d": "80"}}
		expected, _ := readiness.Observe(store.Snapshot(), svc, next, ask)
		if asked := ask.asked; asked != want || len(expected) != 1 {
			t.Errorf("the node of a, b and c is %s: %q was asked, want %q; expected is %v", state, asked, want, expected)
		}
	}
}
