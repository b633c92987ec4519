package cluster

import (
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// The grace periods of a container without stop_grace_period.
const (
	// DefaultGrace is that of Docker Swarm.
	DefaultGrace = 10 * time.Second
	// WorkerGrace is for a program that serves no clients and handles its stop signal, such as a queue worker. Its job
	// gets as much time as an open request.
	WorkerGrace = 2 * time.Minute
)

// LongestGrace returns how long a container may run after its stop signal. Only its node knows which default applies,
// so code that waits for the exit must allow for the longer one. c may be nil.
func LongestGrace(c *swarm.ContainerSpec) time.Duration {
	if c != nil && c.StopGracePeriod != nil {
		return *c.StopGracePeriod
	}
	return WorkerGrace
}

// Agents and the leader share these limits. Any other is declared beside its rule.
const (
	// ListenGrace is how long a container may take to open its ports before its status mentions them.
	ListenGrace = 3 * time.Second
	// DefaultMonitor is how long a new task is watched if its service sets no monitor period, as in Docker Swarm.
	DefaultMonitor = 5 * time.Second
	// DefaultReadyTimeout is long enough for programs that copy files or migrate data before they listen.
	DefaultReadyTimeout = 5 * time.Minute
)

// ReportedAt returns when the task's latest status was stored, by the leader's clock if that is known.
func (t *Task) ReportedAt() time.Time {
	if t.AppliedAt.IsZero() {
		return t.Status.Timestamp
	}
	return t.AppliedAt
}
