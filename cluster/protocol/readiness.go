package protocol

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// A service's baseline records the ports on which its last good version listened, and how its domains responded. The
// leader sends it to agents as a list of expectations, which a new task must meet to count as ready.

// PathReadiness is a prefix on a stream to an agent. A GET with the id of a task returns an [Expectation] for each
// exposed port on which the task listens.
const PathReadiness = "/readiness/"

// PathProbe takes the id of a task and a list of [Expectation], and returns it with the observed results.
// The optional query parameter "limit" is a duration that shortens its requests.
const PathProbe = "/probe/"

// Readiness tells an agent when a task counts as working; see package internal/rollout/readiness. It is not in the log.
type Readiness struct {
	// Timeout is how long the container may take. With 0, nothing is checked.
	Timeout time.Duration `json:",omitempty"`
	// HealthTimeout is how long a container that has not been healthy yet may run, even if its check has used up its
	// retries. With 0 it is stopped then, as in Swarm.
	HealthTimeout time.Duration `json:",omitempty"`
	// Domains are those that the task serves. Its own copy may be outdated, because a new port replaces no task.
	Domains []cluster.Domain `json:",omitempty"`
	// Pending is set while the leader observes the old replicas.
	Pending bool `json:",omitempty"`
	// Expected is the service's baseline. An agent keeps the first list that is not pending.
	Expected []Expectation `json:",omitempty"`
	// Lenient is set outside updates. The task then gets limited time to meet the baseline, and runs anyway.
	Lenient bool `json:",omitempty"`
	// Rollback is set if the task brings back an earlier version. It runs anyway, but without Lenient it gets as much
	// time as in an update.
	Rollback bool `json:",omitempty"`
	// Failover is set if the task replaces one that runs on a node that is down. Until it is ready, that one may return.
	Failover bool `json:",omitempty"`
	// Spared is set if the task survives its ready timeout, because no other task runs and it gets the traffic. At the
	// timeout it reports that it is late, and keeps running. The leader fails the update for that.
	Spared bool `json:",omitempty"`
	// Rejected ends the timeout early, because the container keeps returning errors and nothing else explains them.
	Rejected bool `json:",omitempty"`
	// Revised is set if Expected replaces the first list, because the last good version has begun to fail too.
	Revised bool `json:",omitempty"`
}

// Target is where clients reach a replica: a published port, or a domain.
type Target struct {
	// Domain has the container's port. The name is empty for a published port.
	cluster.Domain
	UDP bool `json:",omitempty"`
}

// Response says how far a client gets at a [Target]. Each includes the ones before it.
type Response uint8

const (
	// Closed means that no process listens on the port.
	Closed Response = iota
	// Listens means that a process listens on the port, at an address other than localhost.
	Listens
	// Answers means that a GET of the domain has a status below 500.
	Answers
)

// Expectation is the least that a new replica must do at a target.
type Expectation struct {
	Target   Target
	Response Response
	// Exposed is set if only the old image names the port. It counts if the new one exposes it too.
	Exposed bool `json:",omitempty"`
	// Status is the HTTP status of a domain, or 0 if any below 500 will do.
	Status int `json:",omitempty"`
	// Shared is set if other paths of the hostname lead elsewhere, so that a redirect may leave the container.
	Shared bool `json:",omitempty"`
	// StripPrefix is set if the container gets requests without the domain's path.
	StripPrefix bool `json:",omitempty"`
}
