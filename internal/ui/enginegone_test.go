package ui

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestNodeWithoutEngineIsShownAsDisconnected(t *testing.T) {
	n := &cluster.Node{}
	n.Status = swarm.NodeStatus{State: swarm.NodeStateReady, Message: cluster.EngineGoneMessage}
	if got := nodeState(n); got != "disconnected" {
		t.Errorf("the page shows it as %s", got)
	}
}
