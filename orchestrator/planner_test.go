package orchestrator

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// TestNewLeaderContinuesAddresses checks that a new leader does not begin with the addresses that were freed last.
func TestNewLeaderContinuesAddresses(t *testing.T) {
	s := newSim(t)
	s.addNode("n1")
	s.addNetwork("back")
	s.setService("web", func(c *cluster.Service) {
		c.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "back"}}
	})
	for range 5 {
		s.run(time.Second)
		s.runScript("service web replicas=0\n\nrun 10s\n\nservice web replicas=1\n\nrun 1s") // a slot would keep its address
	}
	last := ""
	for task := range s.state.Snapshot().TasksOfService("web") {
		if task.Running() {
			last = task.NetworksAttachments[0].Addresses[0]
		}
	}
	s.planner = New(Options{})
	s.planner.Reset(s.state.Snapshot())
	s.runScript("service web replicas=2\n\nrun 1s")
	var addresses []string
	for task := range s.state.Snapshot().TasksOfService("web") {
		if task.Wanted() {
			addresses = append(addresses, task.NetworksAttachments[0].Addresses[0])
		}
	}
	if slices.Sort(addresses); len(addresses) != 2 || addresses[0] != last || last == "10.0.0.4/24" {
		t.Errorf("got %v after %s", addresses, last)
	}
}

// TestNext checks the plan for a cluster that was not observed before: it has all changes, in a safe order, and the
// reasons.
func TestNext(t *testing.T) {
	s := newSim(t)
	s.addNode("n1")
	s.addNetwork("ingress", func(n *cluster.Network) { n.Spec.Ingress = true })
	s.setService("web", func(c *cluster.Service) {
		c.Spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 8000}}}
		c.RegistryAuth = "auth"
	})
	snap := s.state.Snapshot()
	plan := Next(snap, s.now, cluster.SeededIDs(7))
	var kinds []string
	for _, c := range plan.Changes {
		kinds = append(kinds, fmt.Sprintf("%s %s", c.Action, c.Kind))
	}
	if got, want := strings.Join(kinds, ", "), "update network, patch node, update service, create task"; got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	task := plan.Changes[3].Object.(*cluster.Task)
	svc := plan.Changes[2].Object.(*cluster.Service)
	if task.Endpoint != &svc.Endpoint || task.RegistryAuth != "auth" || task.Endpoint.Ports[0].PublishedPort != 30000 {
		t.Errorf("the task does not share the service's endpoint: %+v", task.Endpoint)
	}
	i := slices.IndexFunc(plan.Decisions, func(d Decision) bool { return d.Kind == Place })
	if i < 0 || plan.Decisions[i].Placement == nil || !slices.Contains(plan.Decisions[i].Tasks, task.ID) {
		t.Errorf("no reason for the placement: %+v", plan.Decisions)
	}
	if again := Next(snap, s.now, cluster.SeededIDs(7)); planText(again, false) != planText(plan, false) ||
		again.Changes[3].ID != task.ID {
		t.Error("the same inputs gave another plan")
	}
	s.run(time.Second)
	for task := range s.state.Snapshot().Tasks() {
		if d := s.planner.Explain(task, s.now); len(d.Table) != 1 {
			t.Errorf("explanation of %d nodes, want 1", len(d.Table))
		}
	}
	if plan := Next(s.state.Snapshot(), s.now, cluster.SeededIDs(7)); len(plan.Changes) != 0 {
		t.Errorf("a converged cluster wants %s", planText(plan, false))
	}
}

func TestAReplacementWaitsWhileTheOldReplicaFinishesItsRequests(t *testing.T) {
	s := newSim(t)
	s.do("network add ingress ingress; node add n1; node add n2")
	s.do("service web domain=a.test:80")
	s.run(time.Second)
	s.hung["web"] = true
	s.editNode("n1", func(n *cluster.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
	for _, want := range []string{"", "n2"} {
		s.run(150 * time.Second)
		if got := s.runsOn("web"); got != want {
			t.Errorf("the replacement runs on %q, want %q", got, want)
		}
	}
}

// TestStopTimeout checks the option for how long a replacement waits.
func TestStopTimeout(t *testing.T) {
	s := newSim(t)
	s.planner = New(Options{StopTimeout: 3 * time.Second})
	s.planner.Reset(s.state.Snapshot())
	s.addNode("n1")
	s.addNode("n2")
	s.setService("web", func(*cluster.Service) {})
	s.run(time.Second)
	s.hung["web"] = true
	s.editNode("n1", func(n *cluster.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
	plan := s.plan()
	if want := s.now.Add(3 * time.Second); !plan.Wake.Equal(want) {
		t.Errorf("wakes at %s, want %s", plan.Wake, want)
	}
	s.run(4 * time.Second)
	running := 0
	for task := range s.state.Snapshot().Tasks() {
		if task.Running() {
			running++
		}
	}
	if running != 1 {
		t.Errorf("%d tasks run, want the successor", running)
	}
}

// TestEveryPrefixOfAPlanIsSafe commits each prefix of a large plan. Then a new leader must finish the work.
//
// No new seeds: it uses the checks of chaos, but draws no number.
func TestEveryPrefixOfAPlanIsSafe(t *testing.T) {
	for cut := 0; ; cut++ {
		c := newChaos(t, 1)
		for _, line := range []string{"service web replicas=3 port=80:8000", "run 10s",
			"service web image=app:2 parallelism=2", "service api replicas=2 net=back", "node down n1"} {
			if _, err := c.command(strings.Fields(line)); err != nil {
				t.Fatal(err)
			}
		}
		plan := c.planner.Next(c.state.Snapshot(), c.now, c.ids)
		if len(plan.Changes) < 10 {
			t.Fatalf("a plan of %d changes is not much of a test", len(plan.Changes))
		}
		if cut > len(plan.Changes) {
			return
		}
		c.commit(plan.Changes[:cut]...)
		c.planner = New(Options{})
		c.planner.Reset(c.state.Snapshot())
		c.run(time.Minute)
		delete(c.down, "n1")
		c.editNode("n1", func(n *cluster.Node) { n.Status.State = swarm.NodeStateReady })
		c.run(time.Minute)
		c.converged()
	}
}

// TestHugeLimitsMeanNoLimit uses the largest numbers that the API accepts.
func TestHugeLimitsMeanNoLimit(t *testing.T) {
	s := newSim(t)
	for _, line := range []string{"node add n1", "service web replicas=2 attempts=1 restart-delay=1s"} {
		if _, err := s.command(strings.Fields(line)); err != nil {
			t.Fatal(err)
		}
	}
	s.run(time.Second)
	s.setService("web", func(svc *cluster.Service) {
		most := uint64(math.MaxUint64)
		policy := *svc.Spec.TaskTemplate.RestartPolicy
		policy.MaxAttempts = &most
		svc.Spec.TaskTemplate.RestartPolicy = &policy
		svc.Spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: most}
	})
	s.run(time.Minute)
	s.end("web", "1", swarm.TaskStateFailed, "task: non-zero exit (1)")
	s.run(time.Minute)
	svc := s.state.Snapshot().ServiceNamed("web")
	for n := range 2 {
		slot := n + 1
		ok := false
		for task := range s.state.Snapshot().TasksOfSlot(svc.ID, slot) {
			ok = ok || task.Running() && task.SpecVersion == svc.SpecVersion
		}
		if !ok {
			t.Errorf("slot %d has not been updated, or not been restarted:\n%s", slot, s.table())
		}
	}
}
