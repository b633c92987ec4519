package outcome

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// This file detects crash loops, and recovery from them, in the past tasks of one replica. crash.go classifies each
// exit: one by design is a clean exit of a program that is meant to be restarted, and an excused one happened while a
// dependency was starting.

const (
	// crashWindow is the time within which two crashes of a replica are a crash loop.
	crashWindow = 5 * time.Minute
	// recoveryMargin is by how much a task must at most outlive the one that crashed before it.
	recoveryMargin = 30 * time.Second
)

// History is what the exits of one replica show.
type History struct {
	// Crashes are those since the last exit by design, oldest first.
	Crashes []*cluster.Task
	// Repeats is set if the replica is a worker that does a round, exits and is restarted.
	Repeats bool
	// suspect is the last task that exited, if it crashed or was excused.
	suspect *cluster.Task
}

// History applies the rule to the tasks of one replica that have one version.
func (c CrashRule) History(tasks []*cluster.Task) (h History) {
	byAge := func(a, b *cluster.Task) int { return wallclock.CompareTasks(&a.Task, &b.Task) }
	for _, t := range slices.SortedStableFunc(slices.Values(tasks), byAge) {
		switch c.Exit(t, Uptime(t, nil)) {
		case Finished:
			h = History{}
		case ByDesign:
			isCertain := c.isPeriodic() || !t.StartAfter.IsZero() // see guessUptime
			h = History{Repeats: isCertain && !HasPortOrDomain(&c.Service.Spec)}
		case Excused:
			h = History{Crashes: h.Crashes, suspect: t}
		case Crash:
			h = History{Crashes: append(h.Crashes, t), suspect: t}
		}
	}
	return h
}

// RecentCrashes returns the crashes of the last few minutes.
func (h History) RecentCrashes(now time.Time) []*cluster.Task {
	return h.crashesSince(now.Add(-crashWindow), now)
}

func (h History) crashesSince(since, now time.Time) []*cluster.Task {
	return slices.DeleteFunc(slices.Clone(h.Crashes), func(t *cluster.Task) bool {
		return wallclock.Past(t.ReportedAt(), now).Before(since)
	})
}

// IsCrashLoop reports whether the replica has crashed repeatedly, and its current task has not recovered: it has not
// run for minUptime, or not clearly longer than the task before it.
func (h History) IsCrashLoop(current swarm.Task, minUptime time.Duration, now time.Time) bool {
	recovered := current.Status.State == swarm.TaskStateRunning &&
		wallclock.Age(current.Status.Timestamp, now) >= max(minUptime, h.recoveryTime())
	return len(h.RecentCrashes(now)) > 1 && !recovered
}

// recoveryTime returns how long a task must run to show that it does not exit like the one before it.
func (h History) recoveryTime() time.Duration {
	if h.suspect == nil {
		return 0
	}
	lifetime := min(Uptime(h.suspect, nil), crashWindow)
	return lifetime + min(lifetime, recoveryMargin)
}

// IsResting reports whether the replica is a periodic worker between two runs, with nothing in the way of the next.
func (h History) IsResting(current swarm.Task) bool {
	return h.Repeats && cluster.Before(current.Status.State, swarm.TaskStateRunning) && current.Status.Err == ""
}

// WhyEnded returns the error of a task that has exited.
func WhyEnded(t *cluster.Task) string { return cmp.Or(t.Status.Err, "exit code 0") }

// WithLeaderTime returns a task whose status has the time at which the leader stored it.
func WithLeaderTime(t *cluster.Task) swarm.Task {
	view := t.Task
	view.Status.Timestamp = t.ReportedAt()
	return view
}
