package docker

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

// This file chooses how long a container may run after its stop signal, and records whether that was too short.

// slowExit is how long after its stop signal a process counts as taking its time.
const slowExit = time.Second

// Kill describes the kill of a container at the end of its grace period.
type Kill struct {
	Grace time.Duration
	// Handling is set if the program handled the stop signal, and so had work left. Otherwise it ignored the signal.
	Handling bool
}

// Status returns the message and the cause for the task's status.
func (k *Kill) Status() (string, cluster.Cause) {
	if k.Handling {
		return statuscode.Killed.Text(k.Grace) + " " + statuscode.HandlerCut.Text(), cluster.CauseWorkCut
	}
	return statuscode.Killed.Text(k.Grace), cluster.CauseKilled
}

// Pending returns the message for the task's status before the kill.
func (k *Kill) Pending() string {
	if k.Handling {
		return statuscode.Stopping.Text(k.Grace)
	}
	return statuscode.Stopping.Text(k.Grace) + ", " + statuscode.SignalIgnored.Text()
}

// Killed returns how Shutdown has killed the container, nil if it has not.
func (c *Controller) Killed() *Kill { return c.kill }

// stopGracefully stops a container that may have work to finish.
func (c *Controller) stopGracefully(ctx context.Context) error {
	limit := c.task.Spec.ContainerSpec.StopGracePeriod
	catches := c.handlerCheck()
	isWorker := limit == nil && catches() && c.servesNoClients()
	if isWorker {
		limit = new(cluster.WorkerGrace)
	}
	kill := Kill{Grace: cmp.Or(limit, new(cluster.DefaultGrace)).Truncate(time.Second)} // as the engine does
	before, _ := c.Status()
	began := time.Now()

	watching, endWatch := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { kill = c.watchStop(watching, kill, isWorker, catches) })
	err := c.stopWithin(ctx, limit)
	endWatch()
	wg.Wait()

	if after, _ := c.Status(); before.PID != 0 && after.ExitCode == exitCodeOfKill && time.Since(began) >= kill.Grace {
		c.kill = &kill
	}
	return err
}

// watchStop follows a container from its stop signal until ctx ends, and returns what a kill would mean.
//
// The runtimes of Node.js and PHP catch the signal only to remove their handler and raise it again, which a process
// with PID 1 survives. So a worker keeps its longer grace period only if it still has the handler afterwards.
func (c *Controller) watchStop(ctx context.Context, kill Kill, isWorker bool, catches func() bool) Kill {
	if !retry.Sleep(ctx, slowExit) {
		return kill
	}
	ignored := Kill{Grace: cluster.DefaultGrace}
	kill.Handling = catches()
	if isWorker && !kill.Handling {
		kill = ignored
	}
	if c.Stopping != nil {
		c.Stopping(kill)
	}
	if !isWorker || !retry.Sleep(ctx, ignored.Grace-slowExit) {
		return kill
	}
	if kill.Handling && catches() { // a busy engine may have sent the signal late
		return kill
	}
	st, _ := c.Status()
	_ = c.rt.Engine.Stop(ctx, st.ContainerID, new(time.Duration(0))) // if this fails, the first call kills it later
	return ignored
}

// servesNoClients reports whether the container is a replica that does its work unasked, such as a queue worker.
func (c *Controller) servesNoClients() bool {
	isReplica := c.task.OneOff == nil && c.task.JobIteration == nil
	isShell := c.task.Spec.ContainerSpec.OpenStdin // an interactive shell catches the signal, and does nothing
	isPublished := len(endpointPorts(c.task)) > 0 || cluster.HasDomain(c.task.ServiceAnnotations.Labels)
	// A server that is still loading listens on no port either.
	isStarting := c.IsStarting != nil && c.IsStarting()
	willListen := isStarting || c.task.ServiceAnnotations.Labels[readiness.LabelExpose] != ""
	if !isReplica || isShell || isPublished || willListen || c.rt.Listeners == nil || c.sharesSockets() {
		return false
	}
	st, _ := c.Status()
	open, err := c.rt.Listeners(st.PID)
	return err == nil && len(open) == 0
}

// handlerCheck returns a function that reports whether the program has a handler for its stop signal at that moment.
// It may be called during a step, from another goroutine.
func (c *Controller) handlerCheck() func() bool {
	inspector, canInspect := c.rt.Processes.(signalInspector)
	st, _ := c.Status()
	signal := signalNamed(cmp.Or(c.process.stopSignal, c.task.Spec.ContainerSpec.StopSignal))
	return func() bool { return canInspect && inspector.Catches(st.ContainerID, st.PID, signal) }
}
