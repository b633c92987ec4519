// Package tasktime provides the timestamps of tasks, and the timeouts by which tasks are evaluated.
package tasktime

import (
	"cmp"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// Reported returns when the task's latest status was stored, by the leader's clock if that is known.
func Reported(t *cluster.Task) time.Time {
	if t.AppliedAt.IsZero() {
		return t.Status.Timestamp
	}
	return t.AppliedAt
}

// Compare orders two tasks of a slot by creation, the older first. If the clock was set back since one of them was
// created, the dates say nothing. Then the newer one is the one that is to run, or else the one that changed last.
func Compare(a, b *swarm.Task) int {
	if !SetBackSince(a.Meta, b.Meta) && !SetBackSince(b.Meta, a.Meta) {
		return a.CreatedAt.Compare(b.CreatedAt)
	}
	wanted := func(t *swarm.Task) int {
		if t.DesiredState == swarm.TaskStateShutdown || t.DesiredState == swarm.TaskStateRemove {
			return 0
		}
		return 1
	}
	return cmp.Or(wanted(a)-wanted(b), cmp.Compare(a.Version.Index, b.Version.Index), a.CreatedAt.Compare(b.CreatedAt))
}

// SetBackSince reports whether the leader's clock was set back since a task was created: a later change, of the task or
// of the other object, has an earlier date.
func SetBackSince(task, other swarm.Meta) bool {
	earlier := func(at time.Time) bool { return !at.IsZero() && wallclock.SetBack(task.CreatedAt, at) }
	return earlier(task.UpdatedAt) || other.Version.Index > task.Version.Index && earlier(other.UpdatedAt)
}
