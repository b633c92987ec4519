package releases

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

func TestCommandWaitsForAServiceThatHasCompletedBefore(t *testing.T) {
	for _, tc := range []struct {
		name, between string
		seconds       int
		want          outcome.State
	}{
		{"after it has failed", "bad", 600, outcome.Progressing},
		{"after an interrupted deployment", "app:2", 0, outcome.Progressing},
		{"after it has proved to be a worker", "app:2", 600, outcome.Succeeded},
	} {
		s := newShop(t)
		s.deploy(service("step", "once:1", noRestart))
		s.deploy(service("step", tc.between, noRestart))
		s.pass(tc.seconds)
		s.deploy(service("step", "app:3", noRestart))
		snap := s.Snapshot()
		if got := Evaluate(snap, snap.ServiceNamed("shop_step"), outcome.Options{}, s.Now()); got.State != tc.want {
			t.Errorf("%s: got %+v, want %s", tc.name, got, tc.want)
		}
	}
}

func TestFormerMigrationDoesNotPostponeRollbacksForever(t *testing.T) {
	for seconds, want := range map[int]string{0: "shop_step", 600: ""} {
		s := newShop(t)
		s.deploy(service("web", "app:1"), service("step", "once:1", noRestart))
		s.deploy(service("web", "app:1"), service("step", "app:2", noRestart))
		s.pass(seconds)
		s.write(service("web", "app:2"), service("step", "app:2", noRestart))
		s.pass(1)
		snap := s.Snapshot()
		if got := outcome.RunningMigration(snap, snap.ServiceNamed("shop_web"), s.Now()); got != want {
			t.Errorf("after %d s, a rollback waits for %q, want %q", seconds, got, want)
		}
	}
}

func TestRollbackWaitsForADeclaredMigrationOfAnyAge(t *testing.T) {
	s := newShop(t)
	s.finish(s.begin("shop_step"), service("web", "app:1"), service("step", "app:1", noRestart))
	s.pass(600)
	repeated := s.begin("shop_step")
	s.pass(1)
	s.finish(repeated, service("web", "app:2"), service("step", "app:1", noRestart))
	if got := outcome.RunningMigration(s.Snapshot(), s.service("web"), s.Now()); got != "shop_step" {
		t.Errorf("a rollback waits for %q, want shop_step", got)
	}
}

func TestCommandWaitsForAMigrationThatWasRemovedToRunAgain(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1"), service("step", "once:1", noRestart))
	s.deploy(service("web", "app:2"), service("step", "once:1", noRestart))
	s.remove("step")
	s.pass(1)
	s.deploy(service("web", "app:2"), service("step", "app:2", noRestart))
	if got := Evaluate(s.Snapshot(), s.service("step"), outcome.Options{}, s.Now()); got.State != outcome.Progressing {
		t.Errorf("got %+v, want a wait for its exit", got)
	}
}

func TestHistoryShowsALateFailureOfAMigrationThatIsRetried(t *testing.T) {
	s := newShop(t)
	s.deploy(service("step", "once:1", onFailure))
	if got := s.await(service("step", "app:2", onFailure)); !strings.Contains(fmt.Sprint(got.Notes), "Still running") {
		t.Errorf("the outcome is %+v", got)
	}
	s.failRunningTasks("step")
	s.pass(2)
	s.expectHistory("1 succeeded", "2 failed")
}

func TestAReleaseFailsIfItsMigrationFailsDuringTheNextOne(t *testing.T) {
	for name, tc := range map[string]struct {
		firstImage, nextWeb string
		wantTarget          int
	}{
		"the deployment is repeated":     {"once:1", "app:2", 1},
		"the next one changes a service": {"once:1", "app:3", 1},
		"a worker crashes":               {"app:1", "app:3", 2},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.deploy(service("web", "app:1"), service("step", tc.firstImage, noRestart))
			s.deploy(service("web", "app:2"), service("step", "app:2", noRestart))
			next := s.begin()
			s.write(service("web", tc.nextWeb), service("step", "app:2", noRestart))
			s.pass(1)
			s.failRunningTasks("step")
			s.report(next, cluster.ReleaseFailed, true)
			s.rollBack(0)
			if got := s.stack().newest().Restores; got != tc.wantTarget {
				t.Errorf("the rollback restores release %d, want %d", got, tc.wantTarget)
			}
		})
	}
}

func TestRollbackSkipsEveryReleaseOfAFailedMigration(t *testing.T) {
	for _, isRepeated := range []bool{false, true} {
		s := newShop(t)
		s.deploy(service("web", "app:1"), service("step", "once:1", noRestart))
		for _, image := range []string{"app:2", "app:3", "app:4"} {
			s.deploy(service("web", image), service("step", "app:2", noRestart))
		}
		if isRepeated {
			next := s.begin()
			s.failRunningTasks("step")
			s.report(next, cluster.ReleaseFailed, true)
		} else {
			s.failRunningTasks("step")
		}
		if got := s.rollBack(0).To.Number; got != 1 {
			t.Errorf("repeated %t: the rollback restores release %d, want 1", isRepeated, got)
		}
	}
}

func TestAnEarlierReleaseRecoversWithItsRetriedMigration(t *testing.T) {
	breakWeb := func(s *shop) { s.deploy(service("web", "bad")) }
	fail := func(s *shop) { s.failRunningTasks("step") }
	complete := func(s *shop) { s.completeRunningTasks("step") }
	replace := func(s *shop) { s.deploy(service("step", "once:3", onFailure)) }
	crashWeb := func(s *shop) {
		s.must(s.SetBehavior(simulate.Behavior{Image: "web:2", Do: simulate.Crash}))
		s.failRunningTasks("web")
	}
	update := func(s *shop) { s.write(service("web", "web:2", replicas(2))) }
	failSeed := func(s *shop) { s.failRunningTasks("seed") }
	completeSeed := func(s *shop) { s.completeRunningTasks("seed") }
	for name, tc := range map[string]struct {
		events     []func(*shop)
		wantTarget int
	}{
		"it fails after the next release":  {[]func(*shop){completeSeed, breakWeb, fail, complete}, 2},
		"it fails before the next release": {[]func(*shop){completeSeed, fail, breakWeb, complete}, 2},
		"the release has not recovered":    {[]func(*shop){completeSeed, fail, crashWeb, complete, breakWeb}, 1},
		"a command changes the service":    {[]func(*shop){completeSeed, fail, crashWeb, complete, update, breakWeb}, 1},
		"it keeps failing":                 {[]func(*shop){completeSeed, breakWeb, fail, fail}, 1},
		"only another version completes":   {[]func(*shop){completeSeed, breakWeb, fail, replace}, 1},
		"another migration keeps failing":  {[]func(*shop){breakWeb, fail, failSeed, complete}, 1},
		"both migrations complete":         {[]func(*shop){breakWeb, fail, failSeed, complete, completeSeed}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.deploy(service("web", "app:1"), service("step", "once:1", onFailure), service("seed", "once:1", onFailure))
			s.deploy(service("web", "web:2"), service("step", "app:2", onFailure), service("seed", "app:2", onFailure))
			for _, event := range tc.events {
				event(s)
				s.pass(20)
			}
			if got := s.rollBack(0).To.Number; got != tc.wantTarget {
				t.Errorf("the rollback restores release %d, want %d", got, tc.wantTarget)
			}
		})
	}
}

func onFailure(spec *swarm.ServiceSpec) {
	spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionOnFailure}
}

func (s *shop) failRunningTasks(key string)     { s.endRunningTasks(key, swarm.TaskStateFailed, 1) }
func (s *shop) completeRunningTasks(key string) { s.endRunningTasks(key, swarm.TaskStateComplete, 0) }

func (s *shop) endRunningTasks(key string, state swarm.TaskState, exitCode int) {
	for task := range s.Snapshot().TasksOfService(s.service(key).ID) {
		if task.Running() {
			s.must(s.Commit(cluster.PatchTask(task.ID, cluster.TaskPatch{AppliedAt: s.Now(), Status: &swarm.TaskStatus{
				State: state, Timestamp: s.Now(), ContainerStatus: &swarm.ContainerStatus{ExitCode: exitCode},
			}})))
		}
	}
}
