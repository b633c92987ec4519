package releases

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
)

// split writes web with a canary of that size, or with 0 for all replicas.
func (s *shop) split(spec swarm.ServiceSpec, canary int) {
	s.t.Helper()
	s.must(specs.Normalize(&spec, specs.MaxAPIVersion))
	sim := dryrun.In(s.World)
	sim.Canary = specs.CanaryRequest{IsSet: true, Replicas: canary}
	s.must(sim.Apply(&dryrun.Request{Services: []dryrun.Service{{ID: s.service("web").ID, Spec: spec, Resolved: true}}}))
}

func (s *shop) deploySplit(image string, canary int) {
	s.t.Helper()
	id := s.begin()
	s.split(service("web", image, replicas(2)), canary)
	s.report(id, cluster.ReleaseInterrupted, true)
	s.pass(60)
}

func withCanary(t *testing.T) *shop {
	s := newShop(t)
	s.deploy(service("web", "web:1", replicas(2)))
	s.deploySplit("web:2", 1)
	s.expectHistory("1 succeeded", "2 canary")
	s.expectRunning("web web:1", "web web:2")
	return s
}

func TestACanaryAndItsRestAreOneRelease(t *testing.T) {
	s := withCanary(t)
	s.deploySplit("web:2", 1)
	s.report(s.stack().NewestID(), cluster.ReleaseDeploying, false) // a periodic report that arrives late
	s.expectHistory("1 succeeded", "2 canary")
	s.deploySplit("web:2", 0)
	s.expectHistory("1 succeeded", "2 succeeded")
	s.expectRunning("web web:2", "web web:2")
}

func TestAServiceUpdateFinishesTheReleaseOfACanary(t *testing.T) {
	s := withCanary(t)
	s.split(service("web", "web:2", replicas(2)), 0)
	s.pass(60)
	s.expectHistory("1 succeeded", "2 succeeded")
}

func TestARollbackCancelsACanaryAndKeepsItsScaling(t *testing.T) {
	s := withCanary(t)
	s.write(service("web", "web:2", replicas(3)))
	s.pass(60)
	s.rollBack(0)
	s.expectRunning("web web:1", "web web:1", "web web:1")
	if s.service("web").HasCanary() {
		t.Error("the service still has its canary")
	}
}

func TestARollbackPassesOverACanary(t *testing.T) {
	s := withCanary(t)
	s.write(service("web", "web:2", replicas(3))) // which the history records as it finds it
	s.pass(60)
	s.deploySplit("bad", 0)
	s.rollBack(0)
	s.expectRunning("web web:1", "web web:1")
}
