package orchestrator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
)

var memberNames = []string{"db1", "db2", "db3"}

// storeSim is a cluster with a store of three members and a retired one. It records how few have run at a time.
type storeSim struct {
	*sim
	fewest int
}

func newStoreSim(t *testing.T, settings ...string) *storeSim {
	s := &storeSim{sim: newSim(t), fewest: 3}
	// The scheduler alone would put all members on the empty node.
	s.runScript("node add n1\n\nnode add n2\n\nservice web replicas=10\n\nrun 1s\n\nnode add n3")
	for _, name := range append(slices.Clone(memberNames), "db4") {
		s.setService(name, func(c *cluster.Service) {
			if err := editService(c, settings); err != nil {
				t.Fatal(err)
			}
			if name == "db4" {
				c.Spec.Mode.Replicated.Replicas = new(uint64(0))
			}
			c.Spec.Labels = map[string]string{cluster.LabelStack: "app"}
			c.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: "volume", Source: name, Target: "/data"}}
		})
		s.settle()
	}
	s.expect("1 1 1") // a first deployment does not take turns
	s.run(time.Minute)
	s.check = func() { s.fewest = min(s.fewest, 3-strings.Count(s.versions(), "-")) }
	s.crashing["app:typo"] = true
	return s
}

// reportStarting gives all starting tasks a status.
func (s *storeSim) reportStarting(status swarm.TaskStatus, cause cluster.Cause) {
	status.Timestamp = s.now
	for t := range s.state.Snapshot().Tasks() {
		if t.Status.State == swarm.TaskStateStarting {
			details := &cluster.StatusDetails{Cause: cause}
			s.commit(cluster.PatchTask(t.ID, cluster.TaskPatch{Status: &status, Details: details, AppliedAt: s.now}))
		}
	}
	s.settle()
}

var listensUnhealthy = swarm.TaskStatus{State: swarm.TaskStateStarting, Message: statuscode.ListensUnhealthy.Text()}

func (s *storeSim) expectMessage(name string, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if got := s.state.Snapshot().Service(name).UpdateStatus.Message; !strings.Contains(got, part) {
			s.t.Fatalf("the status of %s is %q, want %q", name, got, part)
		}
	}
}

// versions returns the tag that each member runs, "-" for none.
func (s *storeSim) versions() string {
	tags := []string{"-", "-", "-"}
	for t := range s.state.Snapshot().Tasks() {
		if i := slices.Index(memberNames, t.ServiceID); i >= 0 && t.Running() {
			tags[i] = strings.TrimPrefix(t.Spec.ContainerSpec.Image, "app:")
		}
	}
	return strings.Join(tags, " ")
}

func (s *storeSim) expect(want string) {
	s.t.Helper()
	if got := s.versions(); got != want {
		s.t.Fatalf("the members run %q, want %q\n%s", got, want, s.table())
	}
}

func (s *storeSim) expectUpdates(want swarm.UpdateState) {
	s.t.Helper()
	for _, name := range memberNames {
		if svc := s.state.Snapshot().Service(name); updateState(svc) != want {
			s.t.Fatalf("the update of %s is %+v, want %s", name, svc.UpdateStatus, want)
		}
	}
}

func (s *storeSim) expectMajorityKept() {
	s.t.Helper()
	if s.fewest < 2 {
		s.t.Errorf("only %d members ran at some time", s.fewest)
	}
}

func (s *storeSim) deploy(tag string, names ...string) {
	for _, name := range names {
		s.setService(name, func(c *cluster.Service) { c.Spec.TaskTemplate.ContainerSpec.Image = "app:" + tag })
	}
	s.run(time.Second)
}

func TestMembersArePlacedApart(t *testing.T) {
	s, nodes := newStoreSim(t), make(map[string]bool)
	for _, name := range memberNames {
		nodes[members.NodeOf(s.state.Snapshot(), name)] = true
	}
	if len(nodes) != 3 {
		t.Error(s.table())
	}
}

func TestMembersTakeTurns(t *testing.T) {
	s := newStoreSim(t)
	s.deploy("2", memberNames...)
	for _, want := range []string{"2 1 1", "2 2 1", "2 2 2"} {
		s.expect(want)
		s.runScript("leader\n\nrun 5s")
	}
	s.expectUpdates(swarm.UpdateStateCompleted)
	for _, name := range memberNames {
		s.rollBack(name)
	}
	s.run(time.Minute)
	s.expect("1 1 1")
	s.expectMajorityKept()
}

func TestMembersStopAtTheFirstCrash(t *testing.T) {
	s := newStoreSim(t)
	for range 2 {
		s.deploy("typo", memberNames...)
		s.run(time.Hour)
		s.expect("- 1 1")
		s.expectUpdates(swarm.UpdateStatePaused)
	}
	if got := s.status(); strings.Contains(got, "to continue") {
		t.Error("the advice spreads a version that crashes:", got)
	}
	s.expectMajorityKept()
	s.runScript("fail db2.1\n\nrun 1m")
	s.expect("- 1 1") // a restart keeps the version that works
}

func TestMembersRollBackTogether(t *testing.T) {
	s := newStoreSim(t, "failure=rollback")
	s.deploy("typo", memberNames...)
	s.run(time.Minute)
	s.expect("1 1 1")
	s.expectUpdates(swarm.UpdateStateRollbackCompleted)
	s.expectMajorityKept()
}

func TestMembersThatAReleaseWritesLateStopToo(t *testing.T) {
	s := newStoreSim(t)
	s.commit(cluster.CreateOf(&cluster.Release{ID: "r", Stack: "app", State: cluster.ReleaseDeploying}))
	s.deploy("typo", "db1")
	s.deploy("typo", "db2", "db3")
	s.run(time.Minute)
	s.expect("- 1 1")
}

func TestMembersThatAreDownGoFirst(t *testing.T) {
	s := newStoreSim(t)
	s.deploy("typo", "db3")
	for _, name := range memberNames {
		s.deploy("2", name)
	}
	s.expect("1 1 2")
	s.run(time.Minute)
	s.expect("2 2 2")
	s.expectMajorityKept()
}

func TestMembersThatStayDownDelayNoRepair(t *testing.T) {
	s := newStoreSim(t)
	s.deploy("typo", "db1")
	s.crashing["app:1"] = true
	s.runScript("fail db2.1\n\nrun 1m")
	s.expect("- - 1")
	s.deploy("2", memberNames...)
	s.expect("2 2 2")
}

func TestMembersThatNeedEachOtherGetThrough(t *testing.T) {
	for _, want := range []swarm.UpdateState{swarm.UpdateStateCompleted, swarm.UpdateStatePaused} {
		s := newStoreSim(t)
		s.frozen["app:2"] = true
		s.deploy("2", memberNames...)
		for _, versions := range []string{"- 1 1", "- - 1", "- - -"} {
			for task := range s.state.Snapshot().Tasks() {
				if task.Status.Message == "starting" {
					s.report(task, swarm.TaskStateStarting, cluster.CauseHealthOverdue)
				}
			}
			s.run(80 * time.Second) // it does not listen yet
			s.expect(versions)
			s.expectUpdates(swarm.UpdateStateUpdating)
			if versions != "- - -" || want == swarm.UpdateStatePaused {
				s.reportStarting(listensUnhealthy, cluster.CauseHealthOverdue)
			}
		}
		s.frozen["app:2"] = want == swarm.UpdateStatePaused
		s.run(2 * time.Minute)
		if want == swarm.UpdateStatePaused { // their nodes stop them at the ready timeout
			s.expectUpdates(swarm.UpdateStateUpdating)
			for task := range s.state.Snapshot().Tasks() {
				if task.Status.State == swarm.TaskStateStarting {
					s.report(task, swarm.TaskStateFailed, cluster.CauseHealthOverdue)
				}
			}
			s.run(time.Minute)
		}
		s.expectUpdates(want)
	}
}

func TestMembersStopAtALateCrash(t *testing.T) {
	for _, crashes := range []string{"db1", "db2"} { // after and within its monitor period
		s := newStoreSim(t)
		s.deploy("2", memberNames...)
		s.run(6 * time.Second)
		s.expect("2 2 1")
		s.runScript("fail " + crashes + ".1\n\nrun 1m")
		if got := s.versions(); got != "2 2 1" || s.fewest < 2 {
			t.Errorf("after a crash of %s, the members run %q", crashes, got)
		}
	}
}

func TestMembersCheckTheirTurnAfterAPull(t *testing.T) {
	for _, want := range []string{"2 1 1", "1 - 1"} { // db2 recovers, or stays down
		s := newStoreSim(t)
		s.pulling = map[string]bool{"db1": true}
		s.deploy("2", "db1")
		s.crashing["app:1"] = want == "1 - 1"
		s.runScript("run 1m\n\nfail db2.1")
		s.pulling = nil
		s.run(time.Second)
		s.expect("1 - 1")
		s.run(time.Minute)
		s.expect(want)
	}
}

func TestMembersThatAreAllPreparedTakeTurns(t *testing.T) {
	s := newStoreSim(t)
	s.pulling = map[string]bool{"db1": true, "db2": true}
	s.deploy("2", "db1")
	// The pending task of a paused update does not hold up the others.
	setState := func(state swarm.UpdateState) {
		c := *s.state.Snapshot().Service("db1")
		c.UpdateStatus = &swarm.UpdateStatus{State: state, StartedAt: c.UpdateStatus.StartedAt}
		s.commit(cluster.UpdateOf(&c))
		s.run(time.Minute)
	}
	setState(swarm.UpdateStatePaused)
	s.deploy("2", "db2")
	setState(swarm.UpdateStateUpdating)
	s.pulling = nil
	s.run(time.Minute)
	s.expect("2 2 1")
	s.expectMajorityKept()
}

func TestMembersWaitForTheStartPeriod(t *testing.T) {
	s := newStoreSim(t)
	s.frozen["app:2"] = true
	s.setService("db1", func(c *cluster.Service) {
		c.Spec.TaskTemplate.ContainerSpec.Image = "app:2"
		c.Spec.TaskTemplate.ContainerSpec.Healthcheck = &container.HealthConfig{StartPeriod: 2 * time.Minute}
	})
	s.deploy("2", "db2", "db3")
	s.reportStarting(listensUnhealthy, "")
	s.run(110 * time.Second)
	s.expect("- 1 1")
	s.run(20 * time.Second)
	s.expect("- - 1")
}

func TestMembersKeepTheirVersionUntilTheirTurn(t *testing.T) {
	for _, want := range []string{"2 1 1", "2 1 2"} { // db3 crashes once, or until it is repaired
		s := newStoreSim(t, "monitor=30s")
		s.deploy("2", memberNames...)
		s.crashing["app:1"] = want == "2 1 2"
		s.runScript("fail db3.1\n\nrun 2s\n\nleader\n\nrun 15s")
		s.expect(want)
		s.run(5 * time.Minute)
		s.expect("2 2 2")
		s.expectMajorityKept()
	}
}

func TestMembersPauseAtTheReadyTimeout(t *testing.T) {
	s := newStoreSim(t)
	s.frozen["app:2"] = true
	s.deploy("2", memberNames...)
	s.runScript("run 2m\n\nleader\n\nrun 178s")
	s.expectMessage("db3", "waits", "db1 is first")
	s.run(2 * time.Second)
	s.expect("- 1 1")
	s.expectMessage("db3", "paused at the ready timeout", "once db1 works, run 'miniswarm service update db3'")
	s.expectMessage("db3", cluster.LabelStore)
	s.frozen["app:2"] = false
	s.runScript("service db2\n\nservice db3\n\nrun 1m")
	s.expect("2 2 2")
	s.expectMajorityKept()
}

func TestMembersContinueWithoutARetiredOne(t *testing.T) {
	s := newStoreSim(t, "failure=continue")
	s.deploy("typo", "db3")
	s.deploy("2", "db1", "db2")
	s.run(time.Hour)
	s.expect("1 1 -")
	s.expectMessage("db2", "paused", "db3 is down", "'miniswarm service scale db3=0'")
	s.runScript("service db3 replicas=0\n\nservice db1\n\nservice db2\n\nrun 1s")
	s.expect("2 1 -")
	s.run(time.Minute)
	s.expect("2 2 -")
}

func TestMembersWaitForASlowRollback(t *testing.T) {
	s := newStoreSim(t)
	s.deploy("2", memberNames...)
	s.run(time.Minute)
	s.frozen["app:1"] = true
	for _, name := range memberNames {
		s.rollBack(name)
	}
	s.run(time.Minute)
	s.reportStarting(swarm.TaskStatus{State: swarm.TaskStateRunning, Err: "closed port"}, cluster.CauseReadyTimeout)
	s.run(time.Hour)
	s.expect("1 2 2")
	s.expectMessage("db2", "rollback paused at the ready timeout")
}

func TestMembersCanOptOut(t *testing.T) {
	s := newStoreSim(t)
	for _, name := range memberNames {
		s.setService(name, func(c *cluster.Service) {
			c.Spec.Labels = map[string]string{cluster.LabelStack: "app", cluster.LabelStore: "off"}
			c.Spec.TaskTemplate.ContainerSpec.Image = "app:2"
		})
	}
	s.settle()
	s.expect("2 2 2")
}

func TestMembersWithoutVolumesArePlacedApart(t *testing.T) {
	s := newStoreSim(t)
	for _, name := range []string{"a", "b"} {
		s.setService(name, func(c *cluster.Service) { c.Spec.Labels = map[string]string{cluster.LabelStore: "pair"} })
	}
	s.settle()
	if snap := s.state.Snapshot(); members.NodeOf(snap, "a") == members.NodeOf(snap, "b") {
		t.Error(s.table())
	}
}

func TestMembersDoNotCountAPullAsASlowStart(t *testing.T) {
	s := newStoreSim(t)
	s.deploy("typo", "db1")
	s.pulling, s.frozen["app:2"] = map[string]bool{"db1": true}, true
	s.deploy("2", memberNames...)
	s.run(10 * time.Minute)
	s.pulling = nil
	s.run(4 * time.Minute)
	s.expectUpdates(swarm.UpdateStateUpdating)
}

func TestMembersThatNeverBecameReadyAreDown(t *testing.T) {
	s := newStoreSim(t)
	s.frozen["app:2"] = true
	s.deploy("2", "db1")
	s.reportStarting(listensUnhealthy, cluster.CauseReadyTimeout)
	s.run(time.Hour)
	s.deploy("3", "db2")
	s.run(time.Hour)
	s.expect("- 1 1")
}

func TestMembersDoNotCountOnAFailedTurn(t *testing.T) {
	s := newStoreSim(t)
	s.frozen["app:2"] = true
	s.deploy("2", "db1")
	s.reportStarting(swarm.TaskStatus{State: swarm.TaskStateStarting, Err: "closed port"}, cluster.CauseReadyTimeout)
	s.crashing["app:1"] = true
	s.runScript("fail db2.1\n\nrun 1m")
	s.expect("- - 1")
	s.deploy("3", "db3")
	s.expect("- - 3")
}
