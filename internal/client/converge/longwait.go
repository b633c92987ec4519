package converge

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file has the notice of a long wait: what the command waits for, until when, and how to undo its change.

// LongWait is how long a command waits before that notice.
const LongWait = 30 * time.Second

const stillWaiting = "Still waiting"

// explainLongWait returns the notice once for a service whose replica is slow, and "" otherwise. Other long waits get
// one notice for the whole command.
func (m *serviceMonitor) explainLongWait(ctx context.Context, w *Waiter, s state) string {
	if m.explained || time.Since(m.began) < LongWait {
		return ""
	}
	svc, t := s.service, m.taskToShow(s.service, s.tasks)
	awaitsOnlyMigration := s.result.Migrating && t.ID == ""
	if awaitsOnlyMigration && len(s.tasks) > 0 {
		t = outcome.NewestBySlot(s.tasks)[0]
	}
	hasStarted := t.ID != "" && !cluster.Before(t.Status.State, swarm.TaskStateStarting)
	// In a long update that goes well, some replica has always just started.
	hasCrashed := hasStarted && outcome.EndedEarly(t)
	isSlow := hasStarted && w.ClusterTime(ctx).Sub(t.CreatedAt) >= slowAfter
	m.explained = hasCrashed || isSlow
	if !m.explained {
		isTooEarly := time.Since(m.began) < LongWait+slowAfter
		if isTooEarly || w.once(stillWaiting) == "" {
			return ""
		}
	}
	what, undo := "service "+svc.Spec.Name+" has not converged", w.undoHint(ctx, svc)
	if t.ID != "" {
		what = strings.TrimSuffix(describeTask(ctx, w.Client, svc, t)+": "+taskError(t), ": ")
	}
	if !m.explained {
		return joinLines(w.headline(ctx, what, time.Time{}), undo)
	}
	lines := []string{w.headline(ctx, what, m.deadline(s, t, timeout.IsSet(ctx)))}
	if output := taskOutput(ctx, w.Client, t); output != nil {
		lines = append(lines, keyLine(output, t)+"  (more: 'miniswarm service logs "+svc.Spec.Name+"')")
	}
	if s.result.Migrating && w.OfRelease {
		undo = joinLines(undo, w.once("A manual rollback neither waits for a migration nor undoes it."))
	}
	return joinLines(append(lines, undo)...)
}

// keyLine returns the last error in the output of a task whose node reports a problem, or else the last line.
func keyLine(output []string, t swarm.Task) string {
	output = slices.DeleteFunc(output, func(line string) bool { return line == OutputPrefix+gap })
	last := ""
	for _, line := range slices.Backward(output) {
		if t.Status.Err != "" && errorLine.MatchString(line) {
			return line
		}
		last = cmp.Or(last, line)
	}
	return last
}

// deadline returns when the ready timeout ends the wait for t at the latest, unless t changes. It is zero if no such
// time is fixed: pulls and jobs have no limit, and health checks and crashes are counted.
func (m *serviceMonitor) deadline(s state, t swarm.Task, hasTimeout bool) time.Time {
	limit, update := settings.ReadyTimeoutOf(s.service.Spec.Labels), s.service.UpdateStatus
	isUpdating := update != nil && update.State == swarm.UpdateStateUpdating
	isUnready := outcome.Held(&t) && t.Status.Err != ""
	failsUpdate := isUpdating && isUnready
	staysClosed := outcome.Unreachable(t) && !hasTimeout
	switch mayBeWorker := isRunning(t) && t.JobIteration == nil && !m.awaitsExit; {
	case mayBeWorker && s.result.AwaitsExit > 0:
		return t.UpdatedAt.Add(s.result.AwaitsExit)
	case limit > 0 && (failsUpdate || staysClosed):
		return t.UpdatedAt.Add(limit)
	}
	return time.Time{}
}

// headline returns the first line of the notice. deadline is by the cluster's clock, and may be zero.
func (w *Waiter) headline(ctx context.Context, what string, deadline time.Time) string {
	w.once(stillWaiting)
	if !deadline.IsZero() {
		deadline = time.Now().Add(deadline.Sub(w.ClusterTime(ctx)))
	}
	limit, hasLimit := ctx.Deadline()
	isSooner := deadline.IsZero() || limit.Before(deadline)
	if hasLimit && isSooner {
		deadline = limit
	}
	until := "with no fixed deadline"
	if left := time.Until(deadline).Round(time.Second); !deadline.IsZero() {
		until = fmt.Sprintf("for up to %s (until %s)", max(left, 0), deadline.Format(time.TimeOnly))
	}
	return stillWaiting + ", " + until + ": " + screen.Plain(what)
}

// undoHint says how to undo the change, unless the command has said so.
func (w Waiter) undoHint(ctx context.Context, svc swarm.Service) string {
	hint := "To roll back now, run 'miniswarm service rollback " + svc.Spec.Name + "'."
	switch {
	case w.UndoHint != nil:
		hint = w.UndoHint(ctx)
	case w.Rollback, svc.JobStatus != nil: // a rollback would bring back the bad version, or run the job again
		hint = ""
	case svc.PreviousSpec == nil:
		hint = "There is no previous version to roll back to; you can update or remove the service at any time."
	}
	return w.once(strings.TrimSpace("Ctrl-C undoes nothing. " + hint))
}

// Announce prints the notice, once, for a wait that is not for a service. It needs an UndoHint.
func (w *Waiter) Announce(ctx context.Context, what string, deadline time.Time) {
	if w.once(what) != "" {
		fmt.Fprintln(w.Err, joinLines(w.headline(ctx, what, deadline), w.undoHint(ctx, swarm.Service{})))
	}
}

// Announce is [Waiter.Announce] for a release whose services are ready.
func (r *Rollout) Announce(ctx context.Context, what string, deadline time.Time) {
	if r.board.quiet {
		fmt.Fprintln(r.w.Out, "Waiting:", what)
	} else {
		r.w.Announce(ctx, what, deadline)
	}
}
