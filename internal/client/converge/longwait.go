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

// This file has the progress of a long wait: which replica the command waits for, how long, and its last output.

// LongWait is how long a command waits before it says that.
const LongWait = 30 * time.Second

// explainLongWait returns those lines once for a service whose replica is slow, and "" otherwise.
func (m *serviceMonitor) explainLongWait(ctx context.Context, w *Waiter, s state) string {
	if m.explained || time.Since(m.began) < LongWait {
		return ""
	}
	svc, t := s.service, m.taskToShow(s.service, s.tasks)
	awaitsOnlyMigration := s.result.Migrating && t.ID == ""
	if awaitsOnlyMigration && len(s.tasks) > 0 {
		t = outcome.NewestBySlot(s.tasks)[0]
	}
	awaitsItsTurn := t.DesiredState == swarm.TaskStateReady && !outcome.EndedEarly(t)
	if t.ID == "" || awaitsItsTurn {
		return ""
	}
	// In a long update that goes well, some replica has always just started.
	since := t.CreatedAt
	if t.Status.Err == "" { // it may have waited for its predecessor until now
		since = t.UpdatedAt
	}
	if isSlow := w.ClusterTime(ctx).Sub(since) >= slowAfter; !isSlow && !outcome.EndedEarly(t) {
		return ""
	}
	m.explained = !cluster.Before(t.Status.State, swarm.TaskStateStarting) // after a slow pull, the start may be slow too
	if !m.explained && w.once("not started: "+svc.ID) == "" {
		return ""
	}
	what := strings.TrimSuffix(describeTask(ctx, w.Client, svc, t)+": "+taskError(t), ": ")
	lines := w.headline(ctx, what, m.deadline(s, t, timeout.IsSet(ctx)))
	if output := taskOutput(ctx, w.Client, t); output != nil {
		lines += "\n" + keyLine(output, t) + "  (more: 'miniswarm service logs " + svc.Spec.Name + "')"
	}
	return lines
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
// time is fixed: pulls and jobs have no limit, health checks and crashes are counted, and a node may name its own.
func (m *serviceMonitor) deadline(s state, t swarm.Task, hasTimeout bool) time.Time {
	limit, update := settings.ReadyTimeoutOf(s.service.Spec.Labels), s.service.UpdateStatus
	isUpdating := update != nil && update.State == swarm.UpdateStateUpdating
	isUnready := outcome.Held(&t) && t.Status.Err != "" && s.result.HasBaseline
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

// headline says what is awaited. deadline is by the cluster's clock, and may be zero.
func (w *Waiter) headline(ctx context.Context, what string, deadline time.Time) string {
	if deadline.IsZero() {
		return "Waiting: " + screen.Plain(what)
	}
	left := deadline.Sub(w.ClusterTime(ctx))
	if limit, hasLimit := ctx.Deadline(); hasLimit {
		left = min(left, time.Until(limit))
	}
	return fmt.Sprintf("Waiting for up to %s: %s", max(left.Round(time.Second), 0), screen.Plain(what))
}

// Announce says what a release waits for whose services are ready.
func (r *Rollout) Announce(ctx context.Context, what string, deadline time.Time) {
	r.w.progress(r.w.headline(ctx, what, deadline))
}
