package orchestrator

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// specDiff says how the spec of a task differs from the present spec of its service. The zero value means that it does
// not.
type specDiff struct {
	// different is set if the task must be replaced.
	different bool
	// placement is set if only the placement differs. A task on a node that meets the new placement may stay.
	placement bool
	// credentials is set if only the registry credentials differ. A task that has its image does not need them.
	credentials bool
}

// diffSpec compares a task with the version that its slot is to run (swarm-semantics.md, 4.8, "dirty").
func diffSpec(t *cluster.Task, s *cluster.Service) specDiff {
	s = s.ForSlot(t.Slot)
	if t.SpecVersion == s.SpecVersion {
		return specDiff{}
	}
	different, placement := t.Differs(s)
	if different {
		return specDiff{different: true}
	}
	return specDiff{placement: placement, credentials: t.RegistryAuth != s.RegistryAuth}
}

// diffOf is diffSpec with a cache.
func (s *service) diffOf(t *cluster.Task) specDiff {
	if s.obj.HasCanary() { // the tasks of one spec version may have different results
		return diffSpec(t, s.obj)
	}
	if t.SpecVersion == s.obj.SpecVersion {
		return specDiff{}
	}
	v, ok := s.diffs[t.SpecVersion.Index]
	if !ok {
		v = diffSpec(t, s.obj)
		s.diffs[t.SpecVersion.Index] = v
	}
	return v
}

// networks returns the network attachments in a task template. If it has none, the deprecated field of the service spec
// counts, where Docker kept them before.
func networks(template *swarm.TaskSpec, s *cluster.Service) []swarm.NetworkAttachmentConfig {
	if len(template.Networks) > 0 {
		return template.Networks
	}
	return s.Spec.Networks //lint:ignore SA1019 old clients still send it, and it has to work
}
