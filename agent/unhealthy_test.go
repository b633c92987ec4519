package agent

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// runPublished runs task t1 behind port 80.
func (w *world) runPublished() {
	ingress := &cluster.Network{VNI: 4096, Network: swarm.Network{ID: "net1"}}
	ingress.Spec.Name, ingress.Spec.Ingress = "ingress", true
	node := &cluster.Node{DataAddr: "192.0.2.1", Attachments: map[string]string{"net1": "10.0.0.2/24"}}
	task := w.task("t1", running)
	task.NetworksAttachments = []swarm.NetworkAttachment{{Network: ingress.Network, Addresses: []string{"10.0.0.10/24"}}}
	m := w.manager("a")
	m.send(protocol.ToAgent{Mesh: &protocol.Mesh{Seq: 1, Complete: true, Services: []protocol.MeshService{{
		ServiceID: "svc1",
		Ports:     []swarm.PortConfig{{PublishedPort: 80, TargetPort: 8000}},
		Backends:  []protocol.Backend{{TaskID: "t1", NodeID: nodeID, Addr: "10.0.0.10"}},
	}}}})
	m.assign(protocol.Assignments{
		Complete: true, Node: node, Networks: []*cluster.Network{ingress}, Tasks: []*cluster.Task{task},
	})
	m.wantTasks("t1 running started")
}

func TestUnhealthyContainerIsDrainedBeforeItStops(t *testing.T) {
	const failed = "t1 failed started (task: exit (0): dockerexec: unhealthy container)"
	// withdrawn checks that the node sends nothing new to the container, and the container's state.
	withdrawn := func(w *world, state string) {
		w.Helper()
		synctest.Wait()
		if got := w.mesh.last(); !strings.HasSuffix(got, "10.0.0.10(draining)") {
			w.Errorf("routes:\n%s", got)
		}
		if got := w.engine.Describe(); !strings.Contains(got, "web:1 "+state) {
			w.Errorf("engine:\n%s\nwant the container %s", got, state)
		}
	}
	for name, story := range map[string]func(*world, *manager){
		"the leader confirms": func(w *world, m *manager) {
			m.send(protocol.ToAgent{Welcome: &protocol.Welcome{DrainLimit: time.Minute}})
			w.settle()
			w.engine.Sicken("web.1.t1")
			time.Sleep(30 * time.Second)
			withdrawn(w, "running")
			m.wantTasks("t1 running started (dockerexec: unhealthy container)")
			m.assign(protocol.Assignments{Drained: []string{"t1"}})
			m.wantTasks(failed)
		},
		"no leader": func(w *world, m *manager) {
			m.die()
			w.engine.Sicken("web.1.t1")
			withdrawn(w, "running")
			time.Sleep(drainMargin)
		},
		"the agent restarts": func(w *world, m *manager) {
			w.engine.Sicken("web.1.t1")
			w.settle()
			_ = w.stop()
			w.start()
			withdrawn(w, "running")
			time.Sleep(drainMargin)
			m.wantTasks(failed)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withWorld(t, func(w *world) {
				w.engine.SetImage("web:1", fake.Program{})
				w.runPublished()
				story(w, w.manager("a"))
				withdrawn(w, "exited")
			})
		})
	}
}
