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
	sim.Canary = specs.CanaryRequest{IsSet: true, Replicas: canary, InRelease: true}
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
	if web := s.service("web"); len(web.CanarySlots) > 0 || web.PreviousSpec != nil {
		t.Error("the service can still return to its canary")
	}
}

func TestACanaryThatAServiceRollbackCancelsHasNotFailed(t *testing.T) {
	s := withCanary(t)
	web := dryrun.Service{ID: s.service("web").ID, Spec: s.service("web").Spec, Rollback: true}
	s.must(dryrun.In(s.World).Apply(&dryrun.Request{Services: []dryrun.Service{web}}))
	s.pass(60)
	s.expectHistory("1 succeeded", "2 canary")
	if s.service("web").PreviousSpec != nil {
		t.Error("a second rollback would spread the canary's version")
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
