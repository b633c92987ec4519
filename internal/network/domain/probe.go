package domain

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// ProbePath is where a node takes a [Probe] from the leader.
const ProbePath = "/probe-domains"

// Probe asks a node to request domains as a visitor would, so that the leader can tell whether an update has broken
// them. The response has an HTTP status for each domain, or 0 if the timeout Limit has passed.
type Probe struct {
	Domains []cluster.Domain
	Limit   time.Duration
	// Exact also allows the pseudo-statuses of package outcome, such as NoConnection. Leaders before 0.7 know only HTTP
	// statuses.
	Exact bool `json:",omitempty"`
	// Handshake asks for a TLS handshake instead of a request. Nodes before 0.8 ignore it.
	Handshake bool `json:",omitempty"`
}
