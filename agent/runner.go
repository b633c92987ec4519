package agent

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/image/blobfetch"
	"github.com/miniswarm/miniswarm/internal/service/taskstep"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/transfer/volumehost"
)

const (
	minRetry = 100 * time.Millisecond
	maxRetry = time.Second
)

// errDesiredChanged interrupts a step because the task's desired state has changed.
var errDesiredChanged = errors.New("the desired state has changed")

// controller performs the steps of a task. See docker.Controller, which implements it for containers.
type controller interface {
	Prepare(ctx context.Context) error
	Start(ctx context.Context) error
	Wait(ctx context.Context) error
	Shutdown(ctx context.Context) error
	ConfirmStop(ctx context.Context) error
	Remove(ctx context.Context) error
	Discard() error
	Status() (swarm.ContainerStatus, swarm.PortStatus)
	IPv6() protocol.IPv6
}

// runner moves one task towards its desired state: it repeatedly asks taskstep.Next for the next step, has the
// controller perform it, and reports the new status. run is its goroutine. The other methods may be called from any
// goroutine.
type runner struct {
	ctl    controller // nil for a task that can never run
	log    *slog.Logger
	report func(*cluster.Task, protocol.TaskStatus)
	// failures is shared by all runners of a worker.
	failures *failureLog
	// stopFirst makes run stop the container before anything else. The task had ended before the agent's restart, but
	// its container may run.
	stopFirst bool
	// confirmed is closed when the container may be started. It is nil if the container may be started at once.
	confirmed <-chan struct{}
	// keepsData is set once the leader has said that the task's service has replica volumes.
	keepsData atomic.Bool
	// wasAlone is set once the task has been its service's only replica.
	wasAlone atomic.Bool
	// cannotStop limits the log lines about a container that does not stop.
	cannotStop pacing.Failure

	changed pacing.Signal // the desired state has changed, or the task was removed
	drained pacing.Signal // no node opens connections to the unhealthy task any more
	done    chan struct{} // closed when run has returned

	mu        sync.Mutex              // guards all fields below
	task      *cluster.Task           // replaced when its desired state changes
	status    swarm.TaskStatus        // as reported
	cause     cluster.Cause           // of the task's end, or why it takes long
	listened  bool                    // the container listened on a port for a while before it was healthy
	removed   bool                    // the task is no longer assigned: stop and remove its container, then end
	interrupt context.CancelCauseFunc // cancels the step in progress; nil if that must not be interrupted
	moved     chan struct{}           // closed and replaced when status or removed changes
}

func newRunner(t *cluster.Task, status swarm.TaskStatus, ctl controller, log *slog.Logger,
	report func(*cluster.Task, protocol.TaskStatus),
) *runner {
	return &runner{
		ctl:     ctl,
		log:     log,
		report:  report,
		changed: pacing.NewSignal(),
		drained: pacing.NewSignal(),
		done:    make(chan struct{}),
		task:    t,
		status:  status,
		moved:   make(chan struct{}),
	}
}

// current returns the task and its status.
func (r *runner) current() (*cluster.Task, swarm.TaskStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.task, r.status
}

// waitForStart waits until the task's container was started. It returns false if the task ended without a container, or
// if the runner or ctx ended first.
func (r *runner) waitForStart(ctx context.Context) bool {
	for {
		r.mu.Lock()
		st, moved := r.status, r.moved
		r.mu.Unlock()
		if !cluster.Before(st.State, swarm.TaskStateRunning) {
			return st.ContainerStatus != nil && st.ContainerStatus.ContainerID != ""
		}
		select {
		case <-moved:
		case <-r.done:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// setDesired uses the desired state of a newer version of the task, unless that would be a step back. It reports
// whether the desired state has changed.
func (r *runner) setDesired(t *cluster.Task) (changed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	desired := t.DesiredState
	if cluster.Terminal(t.Status.State) && !cluster.Terminal(r.status.State) && t.Wanted() {
		// The managers marked the task as ORPHANED while this node was away. Its replacement may run on another node.
		desired = swarm.TaskStateShutdown
	}
	if !cluster.Before(r.task.DesiredState, desired) {
		return false
	}
	c := *t
	c.DesiredState = desired
	r.task = &c
	r.wakeLocked()
	return true
}

// remove makes the runner stop and remove the container, and then end.
func (r *runner) remove() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.removed {
		r.removed = true
		r.notifyLocked()
		r.wakeLocked()
	}
}

// isRemoved reports whether the task is no longer assigned to this node.
func (r *runner) isRemoved() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.removed
}

// notifyLocked wakes the goroutines that wait for a change of the task.
func (r *runner) notifyLocked() {
	close(r.moved)
	r.moved = make(chan struct{})
}

// wakeLocked makes run look at the desired state again.
func (r *runner) wakeLocked() {
	r.changed.Send()
	if r.interrupt != nil {
		r.interrupt(errDesiredChanged)
	}
}

// run moves the task until ctx ends, or until the task was removed. It returns true if the container was removed.
func (r *runner) run(ctx context.Context) (containerRemoved bool) {
	defer close(r.done)
	if r.stopFirst && r.ctl != nil {
		if !r.sawExit() { // otherwise it runs only if it was revived, and keepStopped kills it
			r.retry(ctx, "stop", r.ctl.Shutdown)
		}
		r.discard()
	}
	defer r.keepStopped(ctx)()
	pauses := retry.Pauses{Min: minRetry, Max: maxRetry}
	for ctx.Err() == nil {
		r.mu.Lock()
		removed := r.removed
		s := taskstep.Next(r.status.State, r.task.DesiredState)
		r.mu.Unlock()
		var pause <-chan time.Time // nil: only a change ends the wait
		switch {
		case removed:
			return r.removeContainer(ctx)
		case s == taskstep.None:
			if r.ctl != nil {
				r.retry(ctx, "stop", r.ctl.ConfirmStop)
			}
		case r.take(ctx, s):
			pauses.Reset()
			continue
		default: // the step must be repeated
			pause = time.After(pauses.Next())
		}
		select {
		case <-ctx.Done():
		case <-r.changed:
		case <-pause:
		}
	}
	return false
}

// take performs one step and records its result. It returns false if the step must be retried after a pause.
func (r *runner) take(ctx context.Context, s taskstep.Step) bool {
	err := r.perform(ctx, s)
	switch {
	case err == nil:
		r.recordSuccess(ctx, s)
	case errors.Is(err, errDesiredChanged): // run chooses another step
	case ctx.Err() != nil: // the agent is stopping, and its next start continues the task
	case retryable(err):
		r.showError(err)
		return false
	case s == taskstep.Stop: // if the task ended here, its replacement could start beside a running container
		if log, _ := r.cannotStop.Failed(time.Now(), err.Error()); log {
			r.log.Error("cannot stop container, retrying", "err", err,
				"todo", "if this persists, read the engine's log: 'journalctl -u docker'")
		}
		r.showError(err)
		return false
	default:
		if r.ensureStopped(ctx, s, err) {
			r.fail(err)
		}
	}
	return true
}

// recordSuccess sets the task's status after a step that has returned no error.
func (r *runner) recordSuccess(ctx context.Context, s taskstep.Step) {
	c := r.container()
	if c == nil {
		r.advance(s.Done())
		return
	}
	if s == taskstep.Start && c.HasExited() {
		s = taskstep.Wait // if the task counted as running for a moment, an update would stop an old replica
	}
	state, message := s.Done()
	switch {
	case s == taskstep.Stop && c.Overdue() != nil:
		r.fail(c.Overdue()) // later deployments must know that this version has failed
	case s == taskstep.Stop:
		r.update(func(st *swarm.TaskStatus) {
			st.State, st.Message, st.Err, r.cause = state, message, "", ""
			if kill := c.Killed(); kill != nil {
				st.Message, r.cause = kill.Status()
			}
		})
	case s == taskstep.Wait && c.FinishedInit(ctx):
		r.update(func(st *swarm.TaskStatus) {
			st.State, st.Message, st.Err = state, statuscode.InitFinished.Text(), ""
			r.cause = cluster.CauseInitFinished
		})
	default:
		r.advance(state, message)
	}
}

// retryable reports whether a step that failed with err may succeed later.
func retryable(err error) bool {
	temporary := []error{
		// Something is down.
		engineclient.ErrUnavailable, blobfetch.ErrUnreachable, volumehost.ErrNotMounted, docker.ErrNoBridge,
		docker.ErrOccupied, docker.ErrVolumeInUse, replicastore.ErrInUse, errRevived, // another container must stop first
		context.DeadlineExceeded, context.Canceled, // the step was interrupted
	}
	return slices.ContainsFunc(temporary, func(cause error) bool { return errors.Is(err, cause) })
}

// ensureStopped stops the container of a task whose step has failed with err, because the task will be replaced: an
// engine that cannot describe a container has not stopped it. It returns false if ctx ended first.
func (r *runner) ensureStopped(ctx context.Context, s taskstep.Step, err error) bool {
	mayHaveStarted := s == taskstep.Start || s == taskstep.Wait
	_, exited := errors.AsType[*docker.ExitError](err)
	if exited || !mayHaveStarted {
		return true
	}
	return r.retry(ctx, "stop", r.ctl.Shutdown)
}

// perform does the work of a step. A change of the desired state interrupts all steps except stopping.
func (r *runner) perform(ctx context.Context, s taskstep.Step) error {
	if s == taskstep.Accept || s == taskstep.ToPreparing || s == taskstep.ToStarting {
		return nil // these only change the state
	}
	if s == taskstep.Stop {
		if r.ctl == nil {
			return nil
		}
		return r.ctl.Shutdown(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.mu.Lock()
	// The desired state may have changed since the step was chosen.
	outdated := r.removed || taskstep.Next(r.status.State, r.task.DesiredState) != s
	r.interrupt = cancel
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		r.interrupt = nil
		r.mu.Unlock()
	}()
	if outdated {
		return errDesiredChanged
	}
	var err error
	switch s {
	case taskstep.Prepare:
		err = r.ctl.Prepare(ctx)
	case taskstep.Start:
		if err = r.awaitConfirmation(ctx); err == nil {
			err = r.ctl.Start(ctx)
		}
	case taskstep.Wait:
		err = r.ctl.Wait(ctx)
	}
	if err != nil && errors.Is(context.Cause(ctx), errDesiredChanged) {
		return errDesiredChanged
	}
	return err
}

func (r *runner) awaitConfirmation(ctx context.Context) error {
	if r.confirmed == nil {
		return nil
	}
	select {
	case <-r.confirmed:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// advance sets the state that the task has reached.
func (r *runner) advance(state swarm.TaskState, message string) {
	r.update(func(st *swarm.TaskStatus) { st.State, st.Message, st.Err = state, message, "" })
}

// fail ends the task. The status keeps the message of the last state that the task reached, as in Swarm.
func (r *runner) fail(err error) {
	r.update(func(st *swarm.TaskStatus) {
		st.State, st.Err = taskstep.StateAfterFailure(st.State), err.Error()
		r.cause = docker.CauseOf(err)
		if _, exited := errors.AsType[*docker.ExitError](err); exited && r.task.OneOff != nil {
			r.cause = cluster.CauseExited
		}
	})
	t, _ := r.current()
	r.failures.add(r.log, t.Owner(), err)
}

// showError shows in the task's status why a step is retried. The status of a running task does not change.
func (r *runner) showError(err error) {
	_, st := r.current()
	if st.Err != err.Error() && st.State != swarm.TaskStateRunning {
		r.update(func(st *swarm.TaskStatus) { st.Err = err.Error() })
	}
}

func (r *runner) isStarting() bool {
	_, st := r.current()
	return cluster.Before(st.State, swarm.TaskStateRunning)
}

// showStopping shows in the status of a running task how long its process may take to exit.
func (r *runner) showStopping(kill docker.Kill) {
	if t, st := r.current(); st.State == swarm.TaskStateRunning && !t.Wanted() && !r.isRemoved() {
		r.update(func(st *swarm.TaskStatus) {
			st.Message, r.cause = kill.Pending(), cluster.CauseStopping
		})
	}
}

// update changes the status and reports it.
func (r *runner) update(change func(*swarm.TaskStatus)) {
	r.mu.Lock()
	st := r.status
	change(&st)
	t, report := r.task, r.describeLocked(st)
	r.status = report.Status
	r.notifyLocked()
	r.mu.Unlock()
	r.log.Debug("task state changed", "state", st.State, "err", st.Err)
	r.report(t, report)
	if cluster.Terminal(st.State) {
		r.discard()
	}
}

// describeLocked adds to a status what the controller knows.
func (r *runner) describeLocked(st swarm.TaskStatus) protocol.TaskStatus {
	c := r.container()
	starting := st.State == swarm.TaskStateStarting
	var ipv6 protocol.IPv6
	if r.ctl != nil && st.State == swarm.TaskStateRunning {
		ipv6 = r.ctl.IPv6()
	}
	details := cluster.StatusDetails{Cause: r.cause, ListensUnhealthy: r.listened && starting}
	if c != nil && mayGetTraffic(st) {
		details.ExposedPorts, details.Cause = c.ExposedPorts(), cmp.Or(r.cause, c.Readiness.Cause())
	}
	st.Message = protocol.ExposedPorts(details.ExposedPorts).Message(st.Message)
	st.Message = ipv6.Message(st.Message)
	st.Timestamp = time.Now().UTC()
	if r.ctl != nil && reportsContainer(r.task, st.State) {
		cs, ports := r.ctl.Status()
		if c != nil && starting && r.awaitsHealth(c, st) {
			cs.PID = 0 // a starting task that reports a PID could get traffic; see outcome.Held
		}
		st.ContainerStatus, st.PortStatus = &cs, ports
	}
	report := protocol.TaskStatus{ID: r.task.ID, Status: st}
	if details.Cause != "" || len(details.ExposedPorts) > 0 || details.ListensUnhealthy {
		report.Details = &details
	}
	return report
}

// mayGetTraffic reports whether the leader may route to a task. That includes a starting task whose container runs, and
// whose status error says which readiness check it has not passed; see readiness.Unproven.
func mayGetTraffic(st swarm.TaskStatus) bool {
	if st.State == swarm.TaskStateStarting {
		return st.Err != ""
	}
	return st.State == swarm.TaskStateRunning
}

// reportsContainer reports whether the status of a task in this state describes its container.
func reportsContainer(t *cluster.Task, state swarm.TaskState) bool {
	if state == swarm.TaskStateRejected {
		return false
	}
	if t.OneOff != nil && state == swarm.TaskStateReady {
		return true // the client attaches before the container starts
	}
	return !cluster.Before(state, swarm.TaskStateStarting)
}

// discard removes what only a running container needs. After a failure it is tried again when the task is removed.
func (r *runner) discard() {
	if r.ctl == nil {
		return
	}
	if err := r.ctl.Discard(); err != nil {
		r.log.Warn("cannot remove task's secrets and configs", "err", err,
			"effect", "the files stay on this node, which tries again when the task is removed",
			"todo", "if this repeats, check the permissions and mounts of the daemon's --run-dir")
	}
}

// removeContainer stops the container with its grace period and removes it.
func (r *runner) removeContainer(ctx context.Context) bool {
	if r.ctl == nil {
		return true
	}
	if _, st := r.current(); !cluster.Terminal(st.State) {
		err := r.ctl.Shutdown(ctx)
		for errors.Is(err, engineclient.ErrUnavailable) && retry.Sleep(ctx, maxRetry) {
			err = r.ctl.Shutdown(ctx)
		}
		if err != nil && ctx.Err() == nil {
			r.log.Warn("cannot stop container, removing it", "err", err,
				"todo", "if this repeats, read the engine's log: 'journalctl -u docker'")
		}
	}
	return ctx.Err() == nil && r.retry(ctx, "remove", r.ctl.Remove)
}

// retry repeats op until it succeeds, and returns true. It returns false if ctx ended first.
func (r *runner) retry(ctx context.Context, operation string, op func(context.Context) error) bool {
	var refused pacing.Failure
	for {
		err := op(ctx)
		if err == nil {
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		if !errors.Is(err, engineclient.ErrUnavailable) {
			if log, _ := refused.Failed(time.Now(), err.Error()); log {
				r.log.Warn("engine operation failed, retrying", "operation", operation, "err", err,
					"todo", "if this persists, read the engine's log: 'journalctl -u docker'")
			}
		}
		if !retry.Sleep(ctx, maxRetry) {
			return false
		}
	}
}
