package engineapi

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// withTakenPort is a cluster in which a program has port 80 on two nodes.
type withTakenPort struct {
	Control
	snap *cluster.Snapshot
}

func (c withTakenPort) Stale() (*cluster.Snapshot, time.Duration, bool) { return c.snap, 0, true }

func (withTakenPort) CheckProxies(context.Context) (all, takenPorts []api.ServiceWarning) {
	for _, node := range []string{"vm1", "vm2"} {
		all = append(all, api.ServiceWarning{Nodes: []string{node}, Message: "port 80 is in use by nginx"})
	}
	return all, all
}

func TestATakenPortRefusesOnlyTheFirstDomain(t *testing.T) {
	var spec swarm.ServiceSpec
	spec.Labels = map[string]string{cluster.LabelDomain: "a.test"}
	served, ending := &cluster.Service{}, &cluster.Task{}
	served.ID, served.Spec = "s", spec
	ending.ID, ending.Endpoint = "t", &swarm.Endpoint{Ports: []swarm.PortConfig{{PublishedPort: 80}}}
	ending.Status.State = swarm.TaskStateRunning
	state := cluster.NewState()
	err := checkProxyPorts(t.Context(), withTakenPort{snap: state.Snapshot()}, spec)
	if err == nil || !strings.Contains(err.Error(), "on vm1 port 80 is in use by nginx; a port is also taken on vm2") {
		t.Errorf("the first domain: %v", err)
	}
	for name, o := range map[string]cluster.Object{"another domain": served, "a replica that gives up port 80": ending} {
		state := cluster.NewState()
		state.Restore(o)
		if err := checkProxyPorts(t.Context(), withTakenPort{snap: state.Snapshot()}, spec); err != nil {
			t.Errorf("beside %s: %v", name, err)
		}
	}
}
