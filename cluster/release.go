package cluster

import (
	"iter"

	"github.com/docker/docker/api/types/swarm"
)

// Release is one deployment of a stack, with all that is needed to bring it back.
type Release struct {
	ID string
	swarm.Meta
	Stack string
	// Number counts the stack's deployments, from 1.
	Number int
	// Services has the specs as the cluster stored them.
	Services []swarm.ServiceSpec
}

// Releases yields the deployments that the cluster remembers, of all stacks.
func (s *Snapshot) Releases() iter.Seq[*Release] { return all[*Release](s, KindRelease) }

// Kind implements Object.
func (*Release) Kind() Kind { return KindRelease }

// ObjectID implements Object.
func (r *Release) ObjectID() string { return r.ID }

// ObjectName implements Object.
func (r *Release) ObjectName() string { return "" }

// ObjectMeta implements Object.
func (r *Release) ObjectMeta() swarm.Meta { return r.Meta }

func (r *Release) copied() Object     { c := *r; return &c }
func (r *Release) stamp(m swarm.Meta) { r.Meta = m }
