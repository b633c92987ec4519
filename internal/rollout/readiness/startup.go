package readiness

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
)

// A first deployment may outlast the retries of its health check, so the next one must be allowed to. How long a start
// took is not stored. This file derives an upper bound from the timestamps that all versions store.

// startupMargin allows for a machine that is busier than at the last start.
const startupMargin = 2

// healthGrace returns [protocol.Readiness.HealthGrace] for a task of an update. limit is its health timeout.
func healthGrace(snap *cluster.Snapshot, svc *cluster.Service, next *cluster.Task, limit time.Duration) time.Duration {
	var longest time.Duration
	for _, t := range Observable(snap, svc, next) {
		if took := startupOf(snap, t); took <= limit { // otherwise it has waited for a node, or reported again since
			longest = max(longest, took)
		}
	}
	if longest == 0 {
		longest = longestGoodRelease(snap, svc.Spec.Labels[stacklabel.Key])
	}
	return min(startupMargin*longest, limit).Round(time.Second)
}

// startupOf returns how long a running task took to become ready. That may include the pull of its image.
func startupOf(snap *cluster.Snapshot, t *cluster.Task) time.Duration {
	began, ready := t.CreatedAt, tasktime.Reported(t)
	if t.StartAfter.After(began) {
		began = t.StartAfter
	}
	if old := snap.Task(t.Replaces); old != nil && cluster.Terminal(old.Status.State) {
		if stopped := tasktime.Reported(old); stopped.After(began) && stopped.Before(ready) {
			began = stopped
		}
	}
	return ready.Sub(began)
}

// longestGoodRelease bounds the start of a service that has no good replica left, as after a failed release.
func longestGoodRelease(snap *cluster.Snapshot, stack string) (longest time.Duration) {
	for r := range snap.Releases() {
		if r.Stack == stack && r.State == cluster.ReleaseSucceeded {
			longest = max(longest, r.UpdatedAt.Sub(r.CreatedAt))
		}
	}
	return longest
}
