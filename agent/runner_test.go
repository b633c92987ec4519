package agent

import (
	"context"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// exitingEngine runs programs that exit with 0 at once. It inspects slowly, so that each state is reported.
type exitingEngine struct{ *fake.Engine }

func (e exitingEngine) Start(ctx context.Context, id string) error {
	defer e.Exit(id, 0)
	return e.Engine.Start(ctx, id)
}

func (e exitingEngine) Inspect(ctx context.Context, id string) (container.InspectResponse, error) {
	time.Sleep(time.Second)
	return e.Engine.Inspect(ctx, id)
}

func TestAContainerThatHasExitedNeverCountsAsRunning(t *testing.T) {
	withWorld(t, func(w *world) {
		w.engine.SetImage("web:1", fake.Program{})
		m := w.restartWith(exitingEngine{w.engine})
		m.send(protocol.ToAgent{Assignments: &protocol.Assignments{
			Complete: true, Tasks: []*cluster.Task{w.task("t1", running)},
		}})
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			if w.stateOf("t1") == swarm.TaskStateRunning {
				w.Fatal("the task counts as running")
			}
		}
		m.wantTasks("t1 complete finished")
	})
}
