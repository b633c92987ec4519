package domain

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// FinishLimit is how long a replica that is to stop may take to finish the requests that proxies have open to it.
const FinishLimit = 2 * time.Minute

// FinishTime returns how much later than others a replica may stop, by the labels of its service. Whoever waits for
// the end of a replica has to allow for that.
func FinishTime(labels map[string]string) time.Duration {
	if cluster.HasDomain(labels) {
		return FinishLimit
	}
	return 0
}
