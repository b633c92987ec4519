package agent

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// survivorsLimit is how long the first session waits for the engine's list of containers.
const survivorsLimit = time.Second

// runningTasks lists the tasks that still run, so that a leader that had marked this node Down can resume them.
type runningTasks struct {
	once sync.Once
	// lost has the tasks whose containers exited while no agent ran, as in a reboot. Their runners detect the exit too,
	// but perhaps only after the first session's Hello message.
	lost map[string]bool
}

// list returns the ids of the tasks whose containers run and are not about to be stopped.
func (rt *runningTasks) list(ctx context.Context, w *worker, engine engineclient.Engine, nodeID string) (ids []string) {
	w.mu.Lock()
	runners := slices.Collect(maps.Values(w.tasks))
	w.mu.Unlock()
	for _, r := range runners {
		t, st := r.current()
		hasStartedContainer := isStartingOrRunning(st.State) && !t.Attachment()
		if hasStartedContainer && t.Wanted() && !r.isRemoved() && !protocol.Unhealthy(st) {
			ids = append(ids, t.ID)
		}
	}
	rt.once.Do(func() { rt.lost = withoutContainer(ctx, engine, nodeID, ids) })
	return slices.DeleteFunc(ids, func(id string) bool { return rt.lost[id] })
}

func isStartingOrRunning(state swarm.TaskState) bool {
	return state == swarm.TaskStateStarting || state == swarm.TaskStateRunning
}

// withoutContainer returns those of the tasks that have no running container. It returns none if the engine does not
// respond: containers may run without it.
func withoutContainer(ctx context.Context, engine engineclient.Engine, nodeID string, tasks []string) map[string]bool {
	if len(tasks) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, survivorsLimit)
	defer cancel()
	containers, err := engine.List(ctx, engineclient.LabelNodeID, nodeID)
	if err != nil {
		return nil
	}
	lost := make(map[string]bool)
	for _, id := range tasks {
		lost[id] = true
	}
	for _, c := range containers {
		if c.State == container.StateRunning || c.State == container.StatePaused {
			delete(lost, c.Labels[engineclient.LabelTaskID])
		}
	}
	return lost
}
