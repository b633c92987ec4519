package domain

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// ProbePath is where a node takes a [Probe] from the leader.
const ProbePath = "/probe-domains"

// Probe asks a node for the status that visitors get. The response has one for each domain, 0 after a timeout.
type Probe struct {
	Domains []cluster.Domain
	Limit   time.Duration
	// Exact asks for the statuses of package outcome. Leaders before 0.7 know only HTTP statuses.
	Exact bool `json:",omitempty"`
}
