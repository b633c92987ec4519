package converge

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// This file follows the replicas that a command stops. It says what they are given time for, and warns if that time
// was too short. Neither changes the command's result, so failed requests are ignored.

const (
	// stopInterval is the time between two readings of the stopped tasks, which include the history.
	stopInterval = time.Second
	// quickStop is how long a replica may take to stop without a word.
	quickStop = 2 * time.Second
	// stopWait is how long a command waits for a stop whose limit is longer than any default, and so may be hours.
	stopWait = 15 * time.Second
	// longestStopWait is enough for the default limits: first that of the requests, then that of the process.
	longestStopWait = domain.FinishLimit + cluster.DefaultGrace + stopWait
)

// stop is a replica that has been told to stop, and still runs.
type stop struct {
	task    swarm.Task
	service swarm.Service
	seen    time.Time // first
}

// limit returns what the replica has time for, and how much. It is zero if that is not known.
func (s stop) limit() (what string, limit time.Duration) {
	switch st := statuscode.StopIn(s.task.Status); {
	case st.IgnoresSignal:
		return "exit", st.Limit
	case st.AwaitsExit:
		return "finish its work and exit", st.Limit
	}
	return "finish its requests", domain.FinishTime(s.service.Spec.Labels)
}

// text is the same for all replicas of a service, so that a log has it once. It is "" for a quick stop.
func (s stop) text() string {
	what, limit := s.limit()
	if limit == 0 || time.Since(s.seen) < quickStop {
		return ""
	}
	return fmt.Sprintf("a stopping replica has up to %s to %s", limit, what)
}

// readStops updates w.stops, and passes to warn what was cut since the change began.
func (w *Waiter) readStops(ctx context.Context, warn func(string)) {
	before := w.stops
	w.stops, w.stopsRead = nil, time.Now()
	tasks := slices.DeleteFunc(w.stoppedTasks(ctx), func(t swarm.Task) bool {
		isUnwanted := t.DesiredState == swarm.TaskStateShutdown || t.DesiredState == swarm.TaskStateRemove
		isStopping := isUnwanted && t.Status.State == swarm.TaskStateRunning
		wasCut := statuscode.StopIn(t.Status).CutWork && w.isRecent(ctx, t)
		return !isStopping && !wasCut
	})
	if len(tasks) == 0 {
		return
	}
	nodes, _ := w.Client.NodeList(ctx, swarm.NodeListOptions{})
	services := make(map[string]swarm.Service)
	for _, t := range tasks {
		svc, isKnown := services[t.ServiceID]
		if !isKnown {
			svc, _, _ = w.Client.ServiceInspectWithRaw(ctx, t.ServiceID, swarm.ServiceInspectOptions{})
			svc.Spec.Name = cmp.Or(svc.Spec.Name, w.ServiceName(t.ServiceID)) // it may have been removed
			services[t.ServiceID] = svc
		}
		isDown := func(n swarm.Node) bool { return n.ID == t.NodeID && n.Status.State == swarm.NodeStateDown }
		if t.Status.State != swarm.TaskStateRunning {
			warn(w.once(cutWarning(svc, t)))
		} else if !slices.ContainsFunc(nodes, isDown) { // such a node does not report that its tasks end
			s := stop{t, svc, time.Now()}
			if i := slices.IndexFunc(before, func(o stop) bool { return o.task.ID == t.ID }); i >= 0 {
				s.seen = before[i].seen
			}
			w.stops = append(w.stops, s)
		}
	}
}

func (w *Waiter) stoppedTasks(ctx context.Context) (tasks []swarm.Task) {
	if w.Stopped != nil {
		tasks, _ = w.Stopped(ctx)
	} else if len(w.Written) > 0 {
		filter := []string{"desired-state", "shutdown", "desired-state", "remove"}
		for _, id := range w.Written {
			filter = append(filter, "service", id)
		}
		tasks, _ = tasklist.Get(ctx, w.Client, filter...)
	}
	return tasks
}

// isRecent reports whether a task has changed since the command's change began.
func (w *Waiter) isRecent(ctx context.Context, t swarm.Task) bool {
	if w.OfRelease { // a build may have preceded it
		return !t.UpdatedAt.Before(w.Since)
	}
	return w.ClusterTime(ctx).Sub(t.UpdatedAt) <= time.Since(w.Began)
}

// cutWarning names the setting where the service was defined.
func cutWarning(svc swarm.Service, t swarm.Task) string {
	setting := "--stop-grace-period"
	if svc.Spec.Labels[cluster.LabelStack] != "" {
		setting = "stop_grace_period in its Compose file"
	}
	return fmt.Sprintf("Warning: a replica of %s was %s. To give later ones more time, set %s to more than %s.",
		svc.Spec.Name, screen.Plain(t.Status.Message), setting, statuscode.StopIn(t.Status).Limit)
}

// pollStops is readStops for a loop that runs more often.
func (w *Waiter) pollStops(ctx context.Context, warn func(string)) {
	if time.Since(w.stopsRead) >= stopInterval {
		w.readStops(ctx, warn)
	}
}

// stopText says what a stopping replica of a service has time for, or returns "".
func (w *Waiter) stopText(service string) string {
	for _, s := range w.stops {
		if s.task.ServiceID == service && s.text() != "" {
			return s.text()
		}
	}
	return ""
}

// stopLines returns the progress of the stops that the command has not shown yet.
func (w *Waiter) stopLines() (lines string) {
	for _, s := range w.stops {
		if text := s.text(); text != "" {
			lines = joinLines(lines, w.once(waitingLine(s.service.Spec.Name, text)))
		}
	}
	return lines
}

// ShowStops prints what stopping replicas have time for, and warns if their work was cut. It is for a command's loop.
func (w *Waiter) ShowStops(ctx context.Context) {
	w.pollStops(ctx, w.warn)
	w.progress(w.stopLines())
}

// AwaitStops waits for the replicas that a change has stopped, because only their end tells whether work was cut.
func (w *Waiter) AwaitStops(ctx context.Context, quiet bool) {
	began := time.Now()
	isAwaited := func(s stop) bool {
		wait := longestStopWait
		if _, limit := s.limit(); limit > domain.FinishLimit {
			wait = stopWait
		}
		// Only requests that were awaited for long can have been cut then. A deployment that removes it still waits.
		hasNoWork := statuscode.StopIn(s.task.Status).IgnoresSignal && time.Since(s.seen) < stopWait
		isRemoved := w.OfRelease && s.task.DesiredState == swarm.TaskStateRemove
		if hasNoWork && !isRemoved {
			return false
		}
		return time.Since(began) < wait && w.isRecent(ctx, s.task)
	}
	_ = Poll(ctx, func() (bool, error) { // the change has succeeded, also if the time is up
		if time.Since(began) < stopWait { // later, a second more hardly counts
			w.readStops(ctx, w.warn)
		} else {
			w.pollStops(ctx, w.warn)
		}
		if !quiet {
			w.progress(w.stopLines())
		}
		return !slices.ContainsFunc(w.stops, isAwaited), nil
	})
}

// AwaitStops is [Waiter.AwaitStops] for a release that has succeeded.
func (r *Rollout) AwaitStops(ctx context.Context) { r.w.AwaitStops(ctx, r.board.quiet) }
