package cluster

import "github.com/docker/docker/api/types/swarm"

// FeatureBaselines is needed of managers that store baselines, and the services that a release deploys.
var FeatureBaselines = Feature{Level: 5, Name: "the baseline of a service"}

// Baseline is what the ready replicas of a service were last seen to do. It has the ID of its service, but is a
// separate object, so that an observation does not change the service's version.
type Baseline struct {
	ID string
	swarm.Meta
	Ports []BaselinePort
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
