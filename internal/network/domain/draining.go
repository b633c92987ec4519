package domain

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// FinishLimit is the timeout for connection draining: how long a replica that is about to stop may take to finish its
// open requests from the reverse proxies.
const FinishLimit = 2 * time.Minute

// FinishTime returns how long connection draining may delay stopping a replica of a service with these labels. Code
// that waits for a replica to exit must allow for it.
func FinishTime(labels map[string]string) time.Duration {
	if cluster.HasDomain(labels) {
		return FinishLimit
	}
	return 0
}
