package wallclock

import (
	"cmp"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// CompareTasks orders two tasks of a slot by creation, the older first. If the clock was set back since one of them was
// created, the dates say nothing. Then the newer one is the one that is to run, or else the one that changed last.
func CompareTasks(a, b *swarm.Task) int {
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
	earlier := func(at time.Time) bool { return !at.IsZero() && SetBack(task.CreatedAt, at) }
	return earlier(task.UpdatedAt) || other.Version.Index > task.Version.Index && earlier(other.UpdatedAt)
}
