package releases

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// detach is a deployment with --detach, after which no time has passed.
func (s *shop) detach(specs ...swarm.ServiceSpec) {
	id := s.begin()
	s.write(specs...)
	s.report(id, cluster.ReleaseInterrupted, true)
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

func TestALeftoverServiceFailsNoRelease(t *testing.T) {
	for seconds, want := range map[int][]string{1: {"1 succeeded"}, 60: {"1 failed", "2 succeeded"}} {
		s := newShop(t)
		s.detach(service("web", "app:1"), service("leftover", "bad"))
		s.pass(seconds)
		stack := s.stack()
		id := stack.Begin(api.BeginRequest{Services: []string{"shop_web"}}, s.IDs()).ID
		s.commit(stack.Txn())
		s.finish(id, service("web", "app:1"))
		s.expectHistory(want...)
	}
}

func TestAReleaseFailsWithoutOneOfItsServices(t *testing.T) {
	s := newShop(t)
	stack := s.stack()
	id := stack.Begin(api.BeginRequest{Services: []string{"shop_db", "shop_web"}}, s.IDs()).ID
	s.commit(stack.Txn())
	s.finish(id, service("web", "app:1"))
	s.expectHistory("1 failed () web: added | service shop_db was removed")
}

func TestAStepThatEndsAfterTheDeployment(t *testing.T) {
	failure := swarm.TaskStatus{State: swarm.TaskStateFailed, Err: statuscode.NonZeroExit.Text(1)}
	failure.ContainerStatus = &swarm.ContainerStatus{ExitCode: 1}
	for name, c := range map[string]struct {
		spec swarm.ServiceSpec
		end  swarm.TaskStatus
		note bool
		want string
	}{
		"it fails": {service("x", "app:1", noRestart), failure, true,
			"1 failed () x: added | service shop_x failed after the deployment: task: non-zero exit (1)"},
		"it completes": {service("x", "app:1", noRestart), swarm.TaskStatus{State: "complete"}, true, "1 succeeded"},
		"a server":     {service("x", "app:1", noRestart, port(81)), failure, false, "1 succeeded"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			if got := s.await(c.spec); strings.Contains(fmt.Sprint(got.Notes), "Still running: shop_x") != c.note {
				t.Errorf("the outcome is %+v", got)
			}
			s.expectHistory("1 succeeded")
			c.end.Timestamp = s.Now()
			s.must(s.Commit(cluster.PatchTask(s.taskIDs("x")[0], cluster.TaskPatch{Status: &c.end})))
			s.pass(120)
			s.expectHistory(c.want)
		})
	}
}
