package engineapi

import (
	"context"
	"net"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

type dialCounter struct {
	Manager
	dials int
}

func (d *dialCounter) Dial(context.Context, string) (net.Conn, error) {
	d.dials++
	return nil, net.ErrClosed
}

func TestTheTableProbesOnlyUnknownPorts(t *testing.T) {
	state, n, svc, task := cluster.NewState(), &cluster.Node{}, &cluster.Service{}, &cluster.Task{}
	n.ID, n.Status.State, n.Description = "n", swarm.NodeStateReady, cluster.WithFeatureLevel(n.Description, 8)
	svc.ID, svc.Spec.Name, task.ID, task.ServiceID, task.NodeID = "web", "web", "t", "web", "n"
	task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
	known := []cluster.BaselinePort{{Name: "web:80", Port: 80, Status: outcome.NoServerError}}
	for _, o := range []cluster.Object{n, svc, task, &cluster.Baseline{ID: "web", Ports: known}} {
		state.Restore(o)
	}
	for port, want := range map[uint16]int{80: 0, 8080: 1} {
		var c dialCounter
		respondingPorts(t.Context(), &c, state.Snapshot(), []cluster.Domain{cluster.PortSite("web", port)})
		if c.dials != want {
			t.Errorf("port %d got %d probes, want %d", port, c.dials, want)
		}
	}
}
