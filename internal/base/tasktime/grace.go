package tasktime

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
