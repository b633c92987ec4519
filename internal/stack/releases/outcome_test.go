package releases

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/simulate"
)

// detach is a deployment with --detach, after which no time has passed.
func (s *shop) detach(specs ...swarm.ServiceSpec) {
	id := s.begin()
	s.write(specs...)
	s.report(id, cluster.ReleaseInterrupted, true)
}

func (s *shop) failures(key string) (n int) {
	for t := range s.Snapshot().TasksOfService(s.service(key).ID) {
		if t.Status.State == swarm.TaskStateFailed {
			n++
		}
	}
	return n
}

// The tests of package converge have the same cases for a command that waits.
func TestReleaseFailsAtTheFourthFailure(t *testing.T) {
	s := newShop(t)
	s.detach(service("web", "bad"))
	for s.failures("web") < 4 {
		s.expectHistory("1 rolling out")
		s.pass(1)
	}
	s.expectHistory("1 failed () web: added | service shop_web: a replica keeps failing: ")
}

func TestSlowStartFailsNoRelease(t *testing.T) {
	s := newShop(t)
	s.must(s.SetBehavior(simulate.Behavior{Image: "slow", Do: simulate.Hang}))
	s.detach(service("web", "slow"))
	s.pass(int(15 * time.Minute / time.Second))
	s.expectHistory("1 rolling out")
}

func TestFailuresCountOnceTheRestOfTheStackRuns(t *testing.T) {
	s := newShop(t)
	s.must(s.SetBehavior(simulate.Behavior{Image: "slow", Do: simulate.Hang}))
	s.detach(service("db", "slow"), service("web", "bad"))
	s.pass(120)
	s.must(s.SetBehavior(simulate.Behavior{Image: "slow", Do: simulate.Obey}))
	s.pass(10)
	s.expectHistory("1 rolling out")
	s.pass(30)
	s.expectHistory("1 failed")
}

func TestUpdateWithoutANodeFailsItsRelease(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1"))
	s.deploy(service("web", "app:2", func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==none"}}
	}))
	s.expectHistory("1 succeeded", "2 failed () web: image app:2, constraints | service shop_web: its replicas are stuck")
}
