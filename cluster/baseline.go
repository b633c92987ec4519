package cluster

import (
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Baseline records the ports on which the last good version of a service listened, and how its domains responded. In an
// update, a new task must match it to count as ready. It has the ID of its service, but is a separate object, so that
// an observation does not change the service's version. The baselines of earlier versions, which rollbacks need, have
// the ID SERVICE/DIGEST.
type Baseline struct {
	ID string
	swarm.Meta
	Ports []BaselinePort
	// Digest identifies the container spec of that version.
	Digest string `json:",omitempty"`
	// SlowStart was stored by 0.9 and 0.10, and has no effect.
	SlowStart time.Duration `json:",omitempty"`
}

// DomainCheck is the state of a domain check. It marks a changed service until the domains of its stack have been seen
// to work. It is immutable.
type DomainCheck struct {
	// Expected has the HTTP status that each URL must match. Other URLs are compared with the baselines.
	Expected map[string]int `json:",omitempty"`
	// Failed is set once the change has failed, and the check only watches for a recovery.
	Failed bool `json:",omitempty"`
}

// BaselinePort is a container port that is published, serves a domain, or is exposed.
type BaselinePort struct {
	// Name and Path are those of a [Domain], if the port serves one.
	Name, Path string
	Port       uint16
	UDP        bool
	// Exposed is set if the port is declared by EXPOSE or expose.
	Exposed bool
	// Responds is set if a request for the domain got a status below 500.
	Listens, Responds bool
	// Status is the HTTP status of the domain's response, or 0 if it is unknown.
	Status int `json:",omitempty"`
}

// Baseline returns the stored baseline of a service, or nil.
func (s *Snapshot) Baseline(serviceID string) *Baseline {
	b, _ := s.Object(KindBaseline, serviceID).(*Baseline)
	return b
}

// Kind implements Object.
func (*Baseline) Kind() Kind { return KindBaseline }

// ObjectID implements Object.
func (b *Baseline) ObjectID() string { return b.ID }

// ObjectName implements Object.
func (b *Baseline) ObjectName() string { return "" }

// ObjectMeta implements Object.
func (b *Baseline) ObjectMeta() swarm.Meta { return b.Meta }

func (b *Baseline) copied() Object     { c := *b; return &c }
func (b *Baseline) stamp(m swarm.Meta) { b.Meta = m }
