package warnings

import (
	"context"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestPortIsClosedOnlyIfItIsEverywhere(t *testing.T) {
	port := []swarm.PortConfig{{PublishedPort: 80}}
	for name, c := range map[string]struct {
		running, closed int
		reports         []api.ReplicaWarnings
	}{
		"no replica":         {0, 1, []api.ReplicaWarnings{{}}},
		"no replica listens": {1, 1, []api.ReplicaWarnings{{Closed: port}, {}}},
		"one may listen":     {2, 0, []api.ReplicaWarnings{{Closed: port}, {}}},
		"taken on one node":  {1, 0, []api.ReplicaWarnings{{Taken: port}, {}}},
		"taken on all nodes": {1, 1, []api.ReplicaWarnings{{Taken: port}}},
	} {
		if got := closedPorts(port, c.running, c.reports); len(got) != c.closed {
			t.Errorf("%s: %v", name, got)
		}
	}
}

type checkedProxies struct {
	Manager
	problems []api.ServiceWarning
}

func (c checkedProxies) CheckProxies(context.Context) (all, takenPorts []api.ServiceWarning) {
	return c.problems, nil
}

// A proxy that is slow to answer, as right after an upgrade, still serves.
func TestSilentProxyCausesNoWarning(t *testing.T) {
	svc := &cluster.Service{}
	svc.Spec.Labels = map[string]string{cluster.LabelDomain: "shop.test"}
	c := checkedProxies{problems: []api.ServiceWarning{{Message: "silent", Note: true}, {Message: "port taken"}}}
	if got := proxyWarnings(t.Context(), c, svc); len(got) != 1 || got[0].Message != "port taken" {
		t.Errorf("got %+v", got)
	}
}
