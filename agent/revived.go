package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// A container is revived if it runs although its task has ended, as after 'docker start'. Its runner kills it. Until
// that has worked, the tasks that would conflict with it do not start, and 'miniswarm doctor' names it.

// errRevived means that a revived container must stop first. Repeat the step.
var errRevived = errors.New("old container runs again")

// keepStopped keeps the container from running after the end of its task, until stop is called. It has a goroutine of
// its own, because the removal of a container may wait for a replacement that waits for the container to stop.
func (r *runner) keepStopped(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		if c := r.container(); c != nil && r.waitForEnd(ctx) {
			r.retry(ctx, "stop", c.KeepStopped)
		}
	})
	return func() { cancel(); wg.Wait() }
}

// sawExit reports whether the status of an ended task shows a stopped container. The leader can end a task whose
// container still runs.
func (r *runner) sawExit() bool {
	_, st := r.current()
	return st.ContainerStatus != nil && st.ContainerStatus.ContainerID != "" && st.ContainerStatus.PID == 0
}

// waitForEnd waits until the task has ended. It returns false if ctx ended first.
func (r *runner) waitForEnd(ctx context.Context) bool {
	for {
		r.mu.Lock()
		state, moved := r.status.State, r.moved
		r.mu.Unlock()
		if cluster.Terminal(state) {
			return true
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return false
		}
	}
}

// checkNoneRevived returns errRevived if a task must not start yet. It asks the engine, because events arrive late.
func (w *worker) checkNoneRevived(ctx context.Context, t *cluster.Task) error {
	// Other services can have hundreds of ended tasks that share a mount, so one list sorts those out.
	listRunning := sync.OnceValues(func() (map[string]bool, error) {
		list, err := docker.RunningContainers(ctx, w.runtime.Engine, t.NodeID)
		running := map[string]bool{}
		for _, c := range list {
			running[c.Labels[engineclient.LabelTaskID]] = true
		}
		return running, err
	})
	for _, r := range w.allRunners() {
		old, st := r.current()
		hasEndedContainer := cluster.Terminal(st.State) && r.container() != nil
		if !hasEndedContainer || !conflicts(t, old) {
			continue
		}
		if old.ServiceID != t.ServiceID {
			if running, err := listRunning(); err == nil && !running[old.ID] {
				continue
			}
		}
		runs, err := r.container().Runs(ctx)
		if retryable(err) { // a container that is too damaged to inspect must not block its replica forever
			return err
		}
		if runs {
			return fmt.Errorf("%w: %s was started after its task had ended; this task starts when it has stopped "+
				"(see 'miniswarm doctor')", errRevived, old.FullName())
		}
	}
	return nil
}

// conflicts reports whether the container of the task old may have the data or the address of t. Different replicas of
// a service are meant to run side by side.
func conflicts(t, old *cluster.Task) bool {
	if t.OneOff == nil && t.ServiceID == old.ServiceID {
		return t.SlotName() == old.SlotName()
	}
	written := writableSources(old)
	return slices.ContainsFunc(writableSources(t), func(source string) bool { return slices.Contains(written, source) })
}

// writableSources returns the named volumes and host paths that a task may write to.
func writableSources(t *cluster.Task) (sources []string) {
	for _, m := range t.Spec.ContainerSpec.Mounts {
		if m.Source != "" && !m.ReadOnly {
			sources = append(sources, m.Source)
		}
	}
	return sources
}

// StrayContainers returns this node's containers that run although their tasks have ended or are no longer assigned to
// it. The agent is trying to stop them.
func (a *Agent) StrayContainers(ctx context.Context) ([]container.Summary, error) {
	// The tasks are read before and after the list, so that one that starts or ends meanwhile is not reported.
	_, _, allKnown := a.worker.known()
	ended := map[string]bool{}
	for _, r := range a.worker.allRunners() {
		t, st := r.current()
		ended[t.ID] = cluster.Terminal(st.State)
	}
	list, err := docker.RunningContainers(ctx, a.cfg.Engine, a.cfg.NodeID)
	return slices.DeleteFunc(list, func(c container.Summary) bool {
		id := c.Labels[engineclient.LabelTaskID]
		hasEnded, wasAssigned := ended[id]
		unassigned := allKnown && !wasAssigned && a.worker.runnerOf(id) == nil
		return !hasEnded && !unassigned
	}), err
}
