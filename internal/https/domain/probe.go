package domain

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// ProbePath is where a node takes a [Probe] from the leader.
const ProbePath = "/probe-domains"

// Probe asks a node what visitors get. The answer has a status for each domain, 0 if none came within the limit.
type Probe struct {
	Domains []cluster.Domain
	Limit   time.Duration
	// Exact asks for the statuses of package outcome. Leaders before 0.7 know only HTTP statuses.
	Exact bool `json:",omitempty"`
}
