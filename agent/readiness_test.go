package agent

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// The leader puts a task into tasks.NAME when its status is held.
func TestOnlyTheNodesOwnCheckReportsATaskAsHeld(t *testing.T) {
	for held, program := range map[bool]fake.Program{true: {}, false: {Health: time.Minute}} {
		withWorld(t, func(w *world) {
			_ = w.stop()
			w.config.Listeners = func(int) (map[uint16]int, error) { return nil, nil }
			w.start()
			w.engine.SetImage("web:1", program)
			back := &cluster.Network{VNI: 4097, Network: swarm.Network{ID: "net1"}}
			back.Spec.Name = "back"
			task := w.task("t1", running)
			task.NetworksAttachments = []swarm.NetworkAttachment{
				{Network: back.Network, Addresses: []string{"10.0.1.5/24"}},
			}
			told := protocol.Readiness{Timeout: time.Hour, Expected: []protocol.Expectation{{Response: protocol.Listens}}}
			told.Expected[0].Target.Port = 80
			w.manager("a").assign(protocol.Assignments{
				Complete: true, Networks: []*cluster.Network{back}, Tasks: []*cluster.Task{task},
				Node:      &cluster.Node{DataAddr: "192.0.2.1", Attachments: map[string]string{"net1": "10.0.1.2/24"}},
				Readiness: map[string]protocol.Readiness{"t1": told},
			})
			w.settle()
			_, st := w.agent.worker.runnerOf("t1").current()
			if st.State != swarm.TaskStateStarting || st.Err != "" || outcome.Held(&swarm.Task{Status: st}) != held {
				t.Errorf("want held to be %t: %+v, %+v", held, st, st.ContainerStatus)
			}
			time.Sleep(time.Minute) // the engine's health check ends
		})
	}
}
