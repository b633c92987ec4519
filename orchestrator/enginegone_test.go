package orchestrator

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// setEngine lets a node report that its engine is gone or back. Without the engine its tasks make no progress.
func (s *sim) setEngine(id string, gone bool) {
	s.down[id] = gone
	s.editNode(id, func(n *cluster.Node) {
		if n.Status.Message = ""; gone {
			n.Status.Message = cluster.EngineGoneMessage
		}
	})
}

// runsOn returns the nodes of a service's running tasks, in the order of the slots.
func (s *sim) runsOn(service string) string {
	var nodes []string
	for t := range s.state.Snapshot().TasksOfService(service) {
		if t.Running() {
			nodes = append(nodes, t.NodeID)
		}
	}
	return strings.Join(nodes, " ")
}

func TestTasksThatHaveNotStartedLeaveANodeWithoutEngine(t *testing.T) {
	for name, tc := range map[string]struct {
		spec  string
		state swarm.TaskState
		pid   int
		want  string
	}{
		"preparing":               {"replicas=2", swarm.TaskStatePreparing, 0, "n1 n1"},
		"never restarted":         {"replicas=2 restart=none", swarm.TaskStateReady, 0, "n1 n1"},
		"first use of its volume": {"replicas=2 volume=data", swarm.TaskStatePreparing, 0, "n1 n1"},
		"about to start":          {"replicas=2", swarm.TaskStateStarting, 0, "n1 n1"},
		"waits for its health":    {"replicas=2", swarm.TaskStateStarting, 7, "n1"},
		"running":                 {"replicas=2", swarm.TaskStateRunning, 7, "n1 n2"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSim(t)
			s.do("node add n1 n2")
			s.down["n2"] = true
			s.do("service web %s; run 1s", tc.spec)
			for task := range s.state.Snapshot().TasksOfNode("n2") {
				st := swarm.TaskStatus{State: tc.state, ContainerStatus: &swarm.ContainerStatus{PID: tc.pid}}
				s.commit(cluster.PatchTask(task.ID, cluster.TaskPatch{Status: &st}))
			}
			s.setEngine("n2", true)
			if s.run(engineGrace / 2); s.runsOn("web") == "n1 n1" {
				t.Error("the task left during a short restart of the engine")
			}
			if s.run(engineGrace); s.runsOn("web") != tc.want {
				t.Errorf("runs on %q, want %q:\n%s", s.runsOn("web"), tc.want, s.table())
			}
		})
	}
}

// The end of a container with its engine is no failure of the task: it costs no attempt, no delay and no update.
func TestReplicaThatEndsWithItsEngine(t *testing.T) {
	s := newSim(t)
	s.do("node add n1 n2; service web replicas=1 attempts=1; service agent global; run 1s")
	s.do("service web image=app:2; run 1s")
	for range 3 {
		was := s.runsOn("web")
		s.setEngine(was, true)
		s.end("web", "1", swarm.TaskStateFailed, cluster.EndedWithEngineText)
		s.end("agent", was, swarm.TaskStateFailed, cluster.EndedWithEngineText)
		if s.run(time.Second); s.runsOn("web") == "" || s.runsOn("web") == was {
			t.Fatalf("a second after the engine of %s has gone:\n%s", was, s.table())
		}
		for task := range s.state.Snapshot().TasksOfNode(was) {
			if task.Wanted() {
				t.Errorf("%s has a task without an engine:\n%s", was, s.table())
			}
		}
		s.setEngine(was, false)
		if s.run(time.Second); len(strings.Fields(s.runsOn("agent"))) != 2 {
			t.Errorf("the global service has not come back to %s:\n%s", was, s.table())
		}
	}
	if svc := s.state.Snapshot().ServiceNamed("web"); paused(svc) {
		t.Error(svc.UpdateStatus.Message)
	}
}

func TestGlobalUpdatePassesOverANodeThatTakesNoTasks(t *testing.T) {
	pause := func(s *sim, away bool) { s.do("node %s n1", map[bool]string{true: "pause", false: "active"}[away]) }
	engine := func(s *sim, away bool) { s.setEngine("n1", away) }
	for name, tc := range map[string]struct {
		setAway func(*sim, bool)
		late    bool // the node has got its new task already
	}{
		"engine is gone": {setAway: engine}, "engine goes": {engine, true}, "paused": {setAway: pause},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSim(t)
			expect := func(images string) {
				t.Helper()
				s.run(time.Minute)
				snap, have := s.state.Snapshot(), []string(nil)
				for _, node := range []string{"n1", "n2"} {
					for task := range snap.TasksOfNode(node) {
						if task.Running() {
							have = append(have, task.Spec.ContainerSpec.Image)
						}
					}
				}
				status := snap.ServiceNamed("agent").UpdateStatus
				if strings.Join(have, " ") != images || status.State != swarm.UpdateStateCompleted {
					t.Fatalf("want %s; %s:\n%s", images, status.Message, s.table())
				}
			}
			s.do("node add n1 n2; service agent global; run 1s")
			tc.setAway(s, !tc.late)
			s.down["n1"] = s.down["n1"] || tc.late
			s.do("service agent image=app:2; run 1s")
			tc.setAway(s, true)
			expect("app:1 app:2")
			tc.setAway(s, false)
			expect("app:2 app:2")
		})
	}
}

func TestWithdrawnTaskDoesNotChangeToAFailedVersion(t *testing.T) {
	s := newSim(t)
	s.do("node add n1 n2; service web replicas=2 delay=30s; run 1s; node add n3; node pause n3")
	s.do("service web image=app:2; run 1s; fail web.1; run 10s; node active n3")
	s.down["n3"] = true
	s.do("node drain n2; run 1s")
	s.setEngine("n3", true)
	s.run(time.Minute)
	snap := s.state.Snapshot()
	for task := range snap.TasksOfSlot("web", 2) {
		if task.Running() && task.Spec.ContainerSpec.Image == "app:1" && paused(snap.ServiceNamed("web")) {
			return
		}
	}
	t.Errorf("the second replica has not kept its version:\n%s", s.table())
}
