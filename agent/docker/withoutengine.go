package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// Containers can outlive Docker Engine, for example with live-restore. While the engine is unavailable ("gone"), this
// file watches a container's main process through /proc and stops it with signals, so that its task can still end.

const (
	// processPoll is how often a container's process is looked for while the engine is gone.
	processPoll = 50 * time.Millisecond
	// resultWait is how long the task of a job waits for the engine, which has its exit code. A job that completes
	// while the engine restarts must not run again.
	resultWait = 30 * time.Second
	// engineStopWait is how long the engine has to come back and stop a container, before its process gets signals.
	engineStopWait = 2 * time.Second
)

// errExitedUnseen fails a task whose process has exited while the engine is gone.
var errExitedUnseen = errors.New(cluster.EndedWithEngineText + "; 'miniswarm doctor' shows whether the engine is back")

// errSlowEngine replaces errExitedUnseen if the engine runs. It knows why the process has exited, but cannot be asked.
var errSlowEngine = errors.New("node may be out of memory: " + cluster.EndedWithSlowEngineText +
	"; 'miniswarm doctor' shows what the node lacks")

// unseenExit returns the error of a task whose process has exited while the engine is gone.
func (p *Presence) unseenExit() error {
	if p.timedOut.Load() {
		return errSlowEngine
	}
	return errExitedUnseen
}

// mainProcess is what a controller needs to follow and stop its container while the engine is gone. Only steps use it.
type mainProcess struct {
	pid        int       // 0 if not known
	seen       bool      // this daemon has seen the process
	hidden     bool      // the engine's pid is not the container's process for this daemon
	mayRun     bool      // the container was or may have been started
	stopSignal string    // as the engine has it; it may come from the image
	exited     time.Time // when the process was first missed
	// startFailed is set if this daemon has asked the engine to start the container, and got no confirmation.
	startFailed bool
	// unconfirmed is set if the task has ended, but the engine has not confirmed that the container has exited.
	unconfirmed bool
}

// recordProcess records the process of a container that runs.
func (c *Controller) recordProcess(have container.InspectResponse) {
	p := &c.process
	if c.rt.Processes != nil && !p.seen {
		p.seen = c.rt.Processes.Sees(have.ID, have.State.Pid)
		p.hidden = !p.seen
	}
	p.pid, p.mayRun, p.stopSignal, p.exited = have.State.Pid, true, have.Config.StopSignal, time.Time{}
}

// processRuns reports whether the container runs, without asking the engine.
func (c *Controller) processRuns() (runs, known bool) {
	st, _ := c.Status()
	switch {
	case !c.process.mayRun:
		return false, true
	case c.rt.Processes == nil, c.process.hidden, st.ContainerID == "":
		return false, false
	}
	return c.rt.Processes.Runs(st.ContainerID, c.process.pid)
}

// exitedUnseen reports whether the task must fail although the engine cannot be asked: its process has exited.
func (c *Controller) exitedUnseen() bool {
	p := &c.process
	if p.pid == 0 {
		return false // the container may never have started
	}
	if p.exited.IsZero() {
		if runs, known := c.processRuns(); runs || !known {
			return false
		}
		p.exited = time.Now()
	}
	return c.task.JobIteration == nil || time.Since(p.exited) >= resultWait
}

// stopWithoutEngine stops the container's process as the engine would. It returns [ErrUnavailable] if it cannot, or if
// the engine is back before the first signal.
func (c *Controller) stopWithoutEngine(ctx context.Context) error {
	spec := c.task.Spec.ContainerSpec
	grace := cluster.DefaultGrace
	if spec.StopGracePeriod != nil {
		grace = *spec.StopGracePeriod
	}
	signals := []syscall.Signal{signalNamed(cmp.Or(c.process.stopSignal, spec.StopSignal)), syscall.SIGKILL}
	if c.process.startFailed { // after the agent's restart, a container with a confirmed start may lack its pid too
		if err := c.killUnrecorded(ctx); err != nil {
			return err
		}
	}
	next, signaled := time.Now().Add(engineStopWait), false
	for {
		runs, known := c.processRuns()
		switch {
		case known && !runs:
			c.recordUnconfirmedExit()
			return nil
		case !known, c.process.pid == 0:
			return engineclient.ErrUnavailable
		case !signaled && !c.rt.Presence.Gone(): // the engine is back, and can stop the container itself
			return engineclient.ErrUnavailable
		case time.Now().Before(next):
		case len(signals) == 0:
			return engineclient.ErrUnavailable
		default:
			st, _ := c.Status()
			if err := c.rt.Processes.Signal(st.ContainerID, c.process.pid, signals[0]); err != nil {
				return fmt.Errorf("%w, and the container's process cannot be stopped: %w", engineclient.ErrUnavailable, err)
			}
			signals, next, signaled, grace = signals[1:], time.Now().Add(grace), true, engineStopWait
		}
		if !retry.Sleep(ctx, processPoll) {
			return context.Cause(ctx)
		}
	}
}

// killUnrecorded kills the processes of a container whose start the engine has never confirmed. If the engine crashed
// before it recorded the start, it calls the container "created", and neither stops nor removes its processes.
func (c *Controller) killUnrecorded(ctx context.Context) error {
	killer, canKill := c.rt.Processes.(processKiller)
	if !canKill || !c.process.mayRun || c.process.pid != 0 {
		return nil
	}
	st, _ := c.Status()
	for {
		found, err := killer.KillAny(st.ContainerID)
		switch {
		case !found:
			return nil // a daemon that cannot read /proc has to believe the engine
		case err != nil:
			return fmt.Errorf("kill a process that the engine has lost track of: %w", err)
		case !retry.Sleep(ctx, processPoll):
			return context.Cause(ctx)
		}
	}
}

// stopIfHalfStarted fails a task whose start the engine has learned of only after its crash. The engine calls such a
// container running, but has no start time for it, and has removed its network.
func (c *Controller) stopIfHalfStarted(ctx context.Context, have container.InspectResponse) error {
	const never = "0001-01-01T00:00:00Z"
	if !have.State.Running || have.State.StartedAt != never {
		return nil
	}
	return cmp.Or(c.stop(ctx), errExitedUnseen)
}

// recordUnconfirmedExit records that the container has exited. Its exit code is -1, which Swarm uses for an unknown
// one.
func (c *Controller) recordUnconfirmedExit() {
	c.process.unconfirmed = c.process.mayRun
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.status.PID != 0 {
		c.status.PID, c.status.ExitCode = 0, -1
	}
}

// ConfirmStop has the engine stop the container of a task that has ended without it. The container has stopped
// already, unless the engine was starting it just then. ConfirmStop does nothing for other tasks.
func (c *Controller) ConfirmStop(ctx context.Context) error {
	if !c.process.unconfirmed {
		return nil
	}
	err := c.rt.Presence.during(ctx, c.stop)
	c.process.unconfirmed = err != nil
	return err
}
