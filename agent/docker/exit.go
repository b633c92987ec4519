package docker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// This file interprets a container's exit: whether its task has completed or failed, and with which error. The hard
// case is an exit that the agent did not watch, which a shutdown of the engine or the machine may have caused.

const (
	exitCodeOfTerm = 143
	exitCodeOfKill = 137
	// exitCodeOfLost is what a starting engine records for a container that exited without it, as in a power cut.
	exitCodeOfLost = 255
)

// errUnseen means that a container exited at about the time when the engine went away. The engine has
// probably stopped it, so a service's task does not count as complete.
var errUnseen = errors.New(cluster.EndedWithEngineText + "; " +
	"it was probably cut short, so the task counts as failed")

var errNodeMemory = errors.New(statuscode.NodeOutOfMemory.Text())

// ExitError means that a container exited in a way that fails its task.
type ExitError struct {
	Code  int
	Cause error // may be nil
}

func (e *ExitError) Error() string {
	text := statuscode.NonZeroExit.Text(e.Code)
	if e.Code == 0 || e.Cause == errUnseen {
		text = fmt.Sprintf("task: exit (%d)", e.Code)
	}
	if e.Cause == nil {
		return text
	}
	return fmt.Sprintf("%s: %v", text, e.Cause)
}

func (e *ExitError) Unwrap() error { return e.Cause }

// exitInfo has what is known about the exit of a container.
type exitInfo struct {
	code      int
	oomKilled bool // the kernel has killed one of its processes, at any time
	// watched is set if the daemon has followed the engine's events since it saw the container run.
	watched bool
	oneOff  bool
	// finished is when the container exited, engineStarted when the engine last started. Each is zero if it is not
	// known.
	finished, engineStarted time.Time
}

// cutShort reports whether a shutdown of the engine or the machine has probably ended the container. At a reboot the
// daemon stops before the engine, so it sees only afterwards what the engine's stop signal has caused. A program may
// respond to that signal with any exit code.
//
// Exit code 0 counts only if it was watched. Otherwise a service with restart condition on-failure might not come back.
// A one-off task is never retried, so its exit code 0 also counts if the engine started before the container exited.
func (e exitInfo) cutShort() bool {
	switch {
	case e.watched:
		return false
	case e.oomKilled && e.code == exitCodeOfKill: // the kernel has killed it, not the engine
		return false
	case e.code == 0 && e.oneOff:
		return e.engineStarted.IsZero() || e.finished.Before(e.engineStarted)
	case e.code == 0, e.code == exitCodeOfLost:
		return true
	case e.finished.IsZero(), e.engineStarted.IsZero():
		return e.code == exitCodeOfTerm || e.code == exitCodeOfKill
	}
	return e.finished.Before(e.engineStarted)
}

// exit returns the result of a container that has exited. For a job, exit code 0 always counts.
func (c *Controller) exit(ctx context.Context, have container.InspectResponse) error {
	code := have.State.ExitCode
	switch {
	case c.wasUnhealthy():
		return &ExitError{Code: code, Cause: c.errUnhealthy()}
	case code == 0 && c.task.JobIteration != nil:
		return nil
	case !c.rt.Engine.Alive(ctx):
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		c.rt.Presence.Lose() // before the task is reported, or its replacement would come here
		return &ExitError{Code: code, Cause: errUnseen}
	}
	end, err := c.exitInfo(ctx, have.State)
	switch {
	case err != nil:
		return err
	case end.cutShort():
		return &ExitError{Code: code, Cause: errUnseen}
	case code == 0:
		return nil
	}
	exit := &ExitError{Code: code}
	if have.State.Error != "" {
		exit.Cause = errors.New(have.State.Error)
	}
	if have.State.OOMKilled {
		return outOfMemory(c.task.Spec, exit)
	}
	return exit
}

func (c *Controller) exitInfo(ctx context.Context, state *container.State) (end exitInfo, err error) {
	epoch := c.rt.Watcher.Epoch()
	end = exitInfo{code: state.ExitCode, oomKilled: state.OOMKilled, watched: epoch != 0 && c.runningEpoch == epoch}
	end.oneOff = c.task.OneOff != nil
	end.finished, _ = time.Parse(time.RFC3339Nano, state.FinishedAt)
	if !end.watched && c.rt.EngineStarted != nil {
		end.engineStarted, err = c.rt.EngineStarted(ctx)
	}
	if errors.Is(err, engineclient.ErrUnavailable) || ctx.Err() != nil {
		return end, err
	}
	return end, nil // a refusal leaves the time unknown
}

// outOfMemory explains the exit of a container in which the kernel has killed a process for lack of memory. The cause
// comes first, because 'service ps' shows only 29 characters of an error.
func outOfMemory(spec swarm.TaskSpec, exit error) error {
	if r := spec.Resources; r != nil && r.Limits != nil && r.Limits.MemoryBytes > 0 {
		limit := humanize.Bytes(r.Limits.MemoryBytes)
		return fmt.Errorf("%s: %w", statuscode.OverMemoryLimit.Text(limit), exit)
	}
	return fmt.Errorf("%w: %w", errNodeMemory, exit)
}
