package docker

import (
	"context"
	"sync"
	"time"

	"github.com/docker/docker/api/types/events"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// This file detects init services: Compose services without a restart policy that do some setup and exit with 0. Such a
// task is not restarted. A deployment marks the candidates with [cluster.LabelMaybeInit], and the node decides from the
// container's behavior.

// maxInitTime distinguishes an init service from a long-running worker that periodically exits with 0 in order to be
// restarted.
const maxInitTime = 10 * time.Minute

// containerRun is what one uninterrupted event stream has told about a container since its start. Only events show that
// 'docker stop' has caused an exit code 0.
type containerRun struct {
	started, died time.Time
	signaled      bool
}

func (w *Watcher) recordRunLocked(m events.Message) {
	id := m.Actor.Attributes[engineclient.LabelTaskID]
	switch run := w.runs[id]; {
	case m.Action == events.ActionStart && run == nil:
		w.runs[id] = &containerRun{started: time.Now()}
	case run == nil:
	case m.Action == events.ActionKill:
		run.signaled = true
	case m.Action == events.ActionDie:
		run.died = time.Now()
	case m.Action == events.ActionDestroy:
		delete(w.runs, id)
	}
}

// awaitRun waits for the event of an exit, which may arrive after an inspection has shown it. It returns false if
// events are missing.
func (w *Watcher) awaitRun(ctx context.Context, taskID string) (run containerRun, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, exitNoticeLimit)
	defer cancel()
	sub := w.Subscribe(taskID)
	defer sub.Close()
	for {
		w.mu.Lock()
		if known := w.runs[taskID]; known != nil {
			run = *known
		}
		w.mu.Unlock()
		if !run.died.IsZero() {
			return run, true
		}
		select {
		case <-sub.C:
		case <-ctx.Done():
			return run, false
		}
	}
}

// mayBeInit reports whether nothing has shown yet that the task is a server.
func (c *Controller) mayBeInit() bool {
	t := c.task
	isReplica := t.OneOff == nil && t.JobIteration == nil
	serves := c.hasListened || t.NeedsIngress() || len(endpointPorts(t)) > 0
	isCandidate := t.ServiceAnnotations.Labels[cluster.LabelMaybeInit] == "true" && t.Spec.RestartPolicy == nil
	return isCandidate && isReplica && !serves
}

// watchForServer sets hasListened, which may be read after stop. Exposed ports would not tell, because an init service
// often has the server's image.
func (c *Controller) watchForServer(ctx context.Context) (stop func()) {
	if !c.mayBeInit() || c.rt.Listeners == nil {
		return func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, maxInitTime)
	var wg sync.WaitGroup
	wg.Go(func() {
		pauses := retry.Pauses{Min: 100 * time.Millisecond, Max: 2 * time.Second}
		for {
			if st, _ := c.Status(); st.PID != 0 {
				open, _ := c.rt.Listeners(st.PID) // a process that has exited listens on nothing
				c.hasListened = len(open) > 0
			}
			if c.hasListened || !retry.Sleep(ctx, pauses.Next()) {
				return
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

// FinishedInit is called after Wait has returned nil. It reports whether the container has behaved like an init
// service: it has exited soon and unasked, without having listened on a port. See [cluster.LabelMaybeInit].
func (c *Controller) FinishedInit(ctx context.Context) bool {
	if !c.mayBeInit() {
		return false
	}
	run, complete := c.rt.Watcher.awaitRun(ctx, c.task.ID)
	return complete && !run.signaled && run.died.Sub(run.started) < maxInitTime
}
