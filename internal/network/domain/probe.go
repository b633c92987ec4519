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
	// Exact is always set, for the previous release (internal/api/previousrelease.go).
	Exact bool `json:",omitempty"`
	// Handshake asks for a TLS handshake instead of a request.
	Handshake bool `json:",omitempty"`
}
