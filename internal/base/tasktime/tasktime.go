// Package tasktime has the times by which tasks are judged.
package tasktime

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// DefaultMonitor is how long a new task is watched if its service sets no monitor period, as in Docker Swarm.
const DefaultMonitor = 5 * time.Second

// Reported returns when the task's latest status was stored, by the leader's clock if that is known.
func Reported(t *cluster.Task) time.Time {
	if t.AppliedAt.IsZero() {
		return t.Status.Timestamp
	}
	return t.AppliedAt
}
