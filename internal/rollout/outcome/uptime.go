package outcome

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file measures how long a task has run. Both ends are taken from its node's clock. The times at which reports are
// stored would depend on who leads: an election delays reports, and the next leader has another clock.

// RunningSince returns the [cluster.Task.RunningSince] to store with a report about t, or zero for none. Only updates
// that have not ended need it, so nothing else raises the cluster's feature level for it.
func RunningSince(snap *cluster.Snapshot, t *cluster.Task, report swarm.TaskStatus) time.Time {
	wasStarting := cluster.Before(t.Status.State, swarm.TaskStateRunning)
	if !wasStarting || cluster.Before(report.State, swarm.TaskStateRunning) || t.JobIteration != nil {
		return time.Time{}
	}
	svc := snap.Service(t.ServiceID)
	if svc == nil {
		return time.Time{}
	}
	inUpdate := IsUpdating(svc.Service) || IsPaused(svc.UpdateStatus)
	switch {
	case !inUpdate:
		return time.Time{}
	case report.State == swarm.TaskStateComplete:
		return time.Time{} // the start is unknown: a worker can do its round while its node still waits for a port
	}
	// If this is the task's end, it has never run, or the end has replaced a RUNNING report that was not sent yet.
	return report.Timestamp
}

// Uptime returns how long a task that has ended was running. replaced is the task that was stopped for it, or nil.
func Uptime(t, replaced *cluster.Task) time.Duration {
	if t.RunningSince.IsZero() {
		return guessUptime(t, replaced)
	}
	return max(t.Status.Timestamp.Sub(t.RunningSince), 0)
}

// startAllowance is how much of a guessed uptime may have gone into pulling and starting.
const startAllowance = time.Minute

// Outlived reports whether a task that has ended was running for longer than a period. If in doubt, only a clean exit
// was: to pause an update needlessly does less harm than to replace every replica with a version that crashes.
func Outlived(t, replaced *cluster.Task, period time.Duration) bool {
	if t.RunningSince.IsZero() && t.Status.State != swarm.TaskStateComplete {
		period += startAllowance
	}
	return Uptime(t, replaced) > period
}

// guessUptime stands in for RunningSince where that is not stored: outside of updates, and for a task that completed
// without reporting RUNNING. It can include the time until the task was ready, and a pull unless the task is a restart
// or replaced is known.
// Stored by 0.9: no task has RunningSince.
func guessUptime(t, replaced *cluster.Task) time.Duration {
	diedStarting := t.Status.Message == string(swarm.TaskStateStarting) // it keeps the message of its last step
	if diedStarting || refusedByNode(t) {
		return 0
	}
	start := dueAt(t)
	if replaced != nil { // an update stops it only when t has its image
		start = later(start, replaced.ReportedAt())
	}
	return max(t.ReportedAt().Sub(start), 0)
}

// dueAt returns from when on a task was allowed to start, by the leader's clock.
func dueAt(t *cluster.Task) time.Time { return later(t.CreatedAt, t.StartAfter) }
