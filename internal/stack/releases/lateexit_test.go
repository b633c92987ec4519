package releases

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/settings"
)

var stepPolicies = map[string]func(*swarm.ServiceSpec){"no": noRestart, "on-failure": onFailure}

// duringMigration has what users do while the migration "step" of release 2 runs. exit ends it.
var duringMigration = map[string]func(s *shop, exit func()){
	"nothing":         func(_ *shop, exit func()) { exit() },
	"same deployment": func(s *shop, exit func()) { id := s.begin(); exit(); s.finish(id) },
	"good release":    func(s *shop, exit func()) { s.deploy(service("web", "app:3")); exit() },
	"broken release":  func(s *shop, exit func()) { s.deploy(service("web", "bad")); exit() },
	"service update":  func(s *shop, exit func()) { s.write(service("web", "app:3")); exit() },
	"rollback":        func(s *shop, exit func()) { s.deploy(service("web", "app:3")); s.rollBack(0); exit() },
	"rollback before it": func(s *shop, exit func()) {
		s.rollBack(1)
		s.deploy(service("web", "app:4"))
		exit()
	},
	"next migration": func(s *shop, exit func()) {
		id := s.begin()
		exit()
		s.finish(id, s.stepWithImage("bad"))
	},
	"longer ready timeout": func(s *shop, exit func()) {
		step := s.stepWithImage("step:2")
		step.Labels[settings.UpdateReadyTimeout.Label] = "10m"
		s.deploy(step)
		exit()
	},
}

func TestRollbackAfterAMigrationEndsLate(t *testing.T) {
	for name, tc := range map[string]struct {
		policy func(*swarm.ServiceSpec)
		exit   cluster.ReleaseState
	}{
		"it completes":      {noRestart, cluster.ReleaseSucceeded},
		"it fails":          {noRestart, cluster.ReleaseFailed},
		"it needs no retry": {onFailure, cluster.ReleaseSucceeded},
		"its retry fails":   {oneRetry, cluster.ReleaseFailed},
	} {
		for action, meanwhile := range duringMigration {
			for _, lasts := range []time.Duration{0, 20 * time.Hour} {
				t.Run(fmt.Sprintf("%s/%s/%s", name, action, lasts), func(t *testing.T) {
					s := newShop(t)
					s.deploy(service("web", "app:1"), service("step", "once:1", tc.policy))
					s.deploy(service("web", "app:2"), service("step", "step:2", tc.policy))
					s.skip(lasts)
					meanwhile(s, func() {
						for range 3 { // every attempt; a change of labels resets their count
							s.endStep(tc.exit)
						}
					})
					if mayBeWorker := lasts > 0 && tc.exit == cluster.ReleaseFailed; mayBeWorker {
						s.expectRestartOnlyByNumber()
					} else {
						s.expectLateExit(tc.exit)
					}
				})
			}
		}
	}
}

func oneRetry(spec *swarm.ServiceSpec) {
	onFailure(spec)
	spec.TaskTemplate.RestartPolicy.MaxAttempts = new(uint64(1))
}

func (s *shop) endStep(state cluster.ReleaseState) {
	if state == cluster.ReleaseSucceeded {
		s.completeRunningTasks("step")
	} else {
		s.failRunningTasks("step")
	}
	s.pass(8) // until a retry runs
}

// expectLateExit checks the state of release 2, and the rollbacks to every release, also after the next migration.
func (s *shop) expectLateExit(want cluster.ReleaseState) {
	s.t.Helper()
	if got := s.stack().numbered(2).State; got != want {
		s.t.Errorf("release 2 is %s, want %s", got, want)
	}
	history := s.stack().history
	for _, when := range []string{"before", "after"} {
		for _, r := range history {
			if s.rollbackWritesStep(r.Number) {
				s.t.Errorf("%s the next migration, a rollback to release %d runs the step again", when, r.Number)
			}
		}
		s.write(s.stepWithImage("once:9"))
		s.pass(20)
	}
}

// expectRestartOnlyByNumber checks the rollbacks after a failure of release 2's step, which may be a worker.
func (s *shop) expectRestartOnlyByNumber() {
	s.t.Helper()
	if got := s.stack().numbered(2).State; got != cluster.ReleaseFailed {
		s.t.Errorf("release 2 is %s, want failed", got)
	}
	for _, when := range []string{"before", "after"} {
		if _, err := s.stack().RollBack(api.RollbackRequest{}, s.IDs()); err != nil {
			s.expectRefusal(api.RollbackRequest{}, "If it is a migration, run 'miniswarm stack rollback shop 1'")
		} else if s.rollbackWritesStep(0) {
			s.t.Errorf("%s the next migration, the default rollback runs the step again", when)
		}
		if s.rollbackWritesStep(1) || !s.rollbackWritesStep(2) {
			s.t.Errorf("%s the next migration, release 2 is not the only one that starts the step", when)
		}
		s.write(s.stepWithImage("once:9"))
		s.pass(20)
	}
}

// withRepairedWorker returns a stack whose worker quit in release 1, and has run for an hour in releases 2 and 3.
func withRepairedWorker(t *testing.T, policy func(*swarm.ServiceSpec), betweenReleases time.Duration) *shop {
	s := newShop(t)
	s.deploy(service("web", "app:1"), service("step", "once:1", policy))
	s.deploy(service("web", "app:2"), s.stepWithImage("step:2"))
	s.skip(betweenReleases)
	s.deploy(service("web", "app:3"))
	s.skip(time.Hour)
	return s
}

func TestRollbackDoesNotGuessThatARepairedWorkerIsAMigration(t *testing.T) {
	const choices = "If it is a worker, 'miniswarm stack rollback shop 3' starts it again. " +
		"If it is a migration, run 'miniswarm stack rollback shop 1'"
	for name, then := range map[string]func(*shop){
		"at once":    func(*shop) {},
		"days later": func(s *shop) { s.skip(72 * time.Hour) },
		"after many releases": func(s *shop) {
			for i := range uint64(Kept) {
				s.deploy(service("web", "bad", noRestart, replicas(i+2)))
			}
		},
		"after a broken version": func(s *shop) { s.deploy(s.stepWithImage("bad")) },
	} {
		for _, betweenReleases := range []time.Duration{0, time.Hour} {
			t.Run(fmt.Sprintf("%s/%s", name, betweenReleases), func(t *testing.T) {
				s := withRepairedWorker(t, noRestart, betweenReleases)
				s.deploy(service("web", "bad", noRestart))
				s.endStep(cluster.ReleaseFailed)
				then(s)
				s.expectRefusal(api.RollbackRequest{}, choices)
				s.expectRefusal(api.RollbackRequest{Undo: s.stack().NewestID()}, choices)
				s.rollBack(3)
				s.expectRunning("step step:2", "web app:3")

				s.deploy(service("web", "bad"), s.stepWithImage("bad"))
				s.rollBack(0)
				s.expectRunning("step step:2", "web app:3")
			})
		}
	}
}

func TestARepairedWorkersCrashLoopFailsNoEarlierRelease(t *testing.T) {
	for _, betweenReleases := range []time.Duration{0, time.Hour} {
		s := withRepairedWorker(t, onFailure, betweenReleases)
		s.deploy(service("web", "bad"))
		for range 10 { // more than the task history keeps
			s.endStep(cluster.ReleaseFailed)
		}
		s.expectHistory("1 succeeded", "2 succeeded", "3 succeeded", "4 failed")
	}
}

func TestRollbackSaysHowToStartAPossibleWorker(t *testing.T) {
	for exit, want := range map[cluster.ReleaseState]bool{cluster.ReleaseFailed: true, cluster.ReleaseSucceeded: false} {
		s := withRepairedWorker(t, noRestart, 0)
		s.endStep(exit)
		if notes := fmt.Sprint(s.rollBack(1).Notes); strings.Contains(notes, "is a worker, deploy it") != want {
			t.Errorf("its task has %s, and the notes are %s", exit, notes)
		}
	}
}

func TestALongRunDoesNotCountForTheNextVersion(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1"), service("step", "once:1", noRestart))
	s.deploy(service("web", "bad", noRestart), s.stepWithImage("step:2"))
	s.skip(10 * time.Minute)
	id := s.begin()
	s.pass(2)
	s.finish(id, service("web", "app:3"), s.stepWithImage("step:3"))
	s.endStep(cluster.ReleaseFailed)
	if s.rollbackWritesStep(3) {
		t.Error("the rollback runs the step again")
	}
}

func TestARetryMustCompleteOrRunLongForARecovery(t *testing.T) {
	for name, then := range map[string]func(*shop){
		"it completes": func(s *shop) { s.endStep(cluster.ReleaseSucceeded) },
		"it runs long": func(s *shop) { s.pass(240) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.deploy(service("step", "once:1", onFailure))
			s.deploy(s.stepWithImage("step:2"))
			s.endStep(cluster.ReleaseFailed)
			s.pass(180)
			s.expectHistory("1 succeeded", "2 failed")
			then(s)
			s.expectHistory("1 succeeded", "2 succeeded")
		})
	}
}

func TestRollbackRestoresAWorkerThatCrashedBeforeAnUpgrade(t *testing.T) {
	s := withRepairedWorker(t, noRestart, time.Hour)
	s.endStep(cluster.ReleaseFailed)
	for _, r := range s.stack().history {
		old := *r // as 0.6 would have stored it
		if old.AssumedMigration != "" {
			old.State, old.Reason = cluster.ReleaseSucceeded, ""
		}
		old.LongRunning, old.AssumedMigration = nil, ""
		s.must(s.Commit(cluster.UpdateOf(&old)))
	}
	s.rollBack(3)
	s.expectRunning("step step:2", "web app:3")
}

func TestALongRunCountsAfterItsTaskIsGone(t *testing.T) {
	s := withRepairedWorker(t, onFailure, time.Hour)
	s.deploy(s.stepWithImage("bad"))
	s.rollBack(0)
	s.endStep(cluster.ReleaseFailed)
	s.expectHistory("1 succeeded", "2 succeeded", "3 succeeded", "4 failed", "5 succeeded")
}

func TestAnEarlyCrashDoesNotMakeAWorkerAMigration(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1"), service("step", "once:1", onFailure))
	s.deploy(service("web", "app:2"), s.stepWithImage("step:2"))
	s.deploy(service("web", "bad", noRestart))
	s.endStep(cluster.ReleaseFailed)
	s.skip(time.Hour)
	s.deploy(s.stepWithImage("bad"))
	s.expectRefusal(api.RollbackRequest{}, "'miniswarm stack rollback shop 2' starts it again")
	s.rollBack(2)
	s.expectRunning("step step:2", "web app:2")
}

func TestRollbackDoesNotRerunAMigrationThatWasRetriedForLong(t *testing.T) {
	s := newShop(t)
	s.deploy(service("step", "once:1", onFailure))
	s.deploy(s.stepWithImage("bad"))
	s.skip(15 * time.Minute)
	s.deploy(s.stepWithImage("once:3"))
	if s.rollbackWritesStep(2) {
		t.Error("the rollback runs the step again")
	}
}

func TestTheAdviceForAMigrationDoesNotRerunIt(t *testing.T) {
	s := withRepairedWorker(t, onFailure, 0)
	s.endStep(cluster.ReleaseFailed)
	s.deploy(s.stepWithImage("bad"))
	s.expectRefusal(api.RollbackRequest{}, "If it is a migration, run 'miniswarm stack rollback shop 1'")
}

func TestRollbackDoesNotAskAboutAMigrationThatIsDeclaredLater(t *testing.T) {
	s := withRepairedWorker(t, noRestart, 0)
	stack := s.stack()
	dependency := cluster.Dependency{Service: "shop_web", On: "shop_step", Condition: "service_completed_successfully"}
	request := api.BeginRequest{Once: []string{"shop_step"}, DependsOn: []cluster.Dependency{dependency}}
	id := stack.Begin(request, s.IDs()).ID
	s.commit(stack.Txn())
	s.endStep(cluster.ReleaseFailed)
	s.report(id, cluster.ReleaseFailed, true)
	if got := s.rollBack(0).To.Number; got != 1 {
		t.Errorf("the rollback restores release %d, want 1", got)
	}
	s.expectLateExit(cluster.ReleaseFailed)
}

func TestRollbackSaysThatARestoredServiceMayBeAMigration(t *testing.T) {
	for restart, policy := range stepPolicies {
		for _, web := range []string{"app:2", "bad"} {
			for _, next := range []string{"bad", "once:3"} {
				t.Run(restart+"/"+web+"/"+next, func(t *testing.T) {
					s := newShop(t)
					s.deploy(service("web", "app:1"), service("step", "once:1", policy))
					s.deploy(service("web", web), service("step", "step:2", policy))
					s.deploy(s.stepWithImage(next))
					if !s.rollbackWritesStep(2) {
						t.Error("the rollback does not restore the service")
					}
					if notes := fmt.Sprint(s.rollBack(2).Notes); !strings.Contains(notes, "may run again") {
						t.Errorf("the notes are %s", notes)
					}
				})
			}
		}
	}
}

func TestAWorkersExitDoesNotChangeEarlierReleases(t *testing.T) {
	const crash, quit = cluster.ReleaseFailed, cluster.ReleaseSucceeded
	for name, tc := range map[string]struct {
		policy      func(*swarm.ServiceSpec)
		first, last string
		uptime      time.Duration
		exit        cluster.ReleaseState
	}{
		"a crash after a day":            {noRestart, "once:1", "step:2", 25 * time.Hour, crash},
		"exit code 0 after a day":        {onFailure, "once:1", "step:2", 25 * time.Hour, quit},
		"a crash with a restart":         {onFailure, "once:1", "step:2", time.Hour, crash},
		"a crash of its next version":    {noRestart, "once:1", "step:3", time.Hour, crash},
		"its first exit code 0":          {noRestart, "step:1", "step:2", time.Hour, quit},
		"its first one, with on-failure": {onFailure, "step:1", "step:2", time.Hour, quit},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.deploy(service("web", "app:1"), service("step", tc.first, tc.policy))
			s.deploy(service("web", "app:2"), s.stepWithImage("step:2"))
			s.skip(tc.uptime)
			s.deploy(service("web", "app:3"), s.stepWithImage(tc.last))
			s.deploy(service("web", "bad"))
			s.endStep(tc.exit)
			s.deploy(s.stepWithImage("bad"))
			s.rollBack(0)
			s.expectRunning("step "+tc.last, "web app:3")
		})
	}
}

func TestRollbackRestoresARepairedWorkerThatCrashedDaysLater(t *testing.T) {
	for _, web := range []string{"app:2", "bad"} {
		s := newShop(t)
		s.deploy(service("web", "app:1"), service("step", "once:1", onFailure))
		s.deploy(service("web", web), s.stepWithImage("step:2"))
		s.write(service("web", "app:3"))
		s.skip(72 * time.Hour)
		s.endStep(cluster.ReleaseFailed)
		s.deploy(s.stepWithImage("step:3"))
		if !s.rollbackWritesStep(2) {
			t.Errorf("beside %s: the rollback does not restore the worker", web)
		}
	}
}

func TestAMigrationFailsAgainDaysLater(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1"), service("step", "once:1", noRestart))
	s.deploy(s.stepWithImage("step:2"))
	s.endStep(cluster.ReleaseFailed)
	s.skip(72 * time.Hour)
	s.deploy(s.stepWithImage("step:2"))
	s.skip(time.Hour)
	s.deploy(service("web", "app:2"))
	s.expectHistory("1 succeeded", "2 failed", "3 succeeded", "4 succeeded")
	s.endStep(cluster.ReleaseFailed)
	s.expectHistory("1 succeeded", "2 failed", "3 failed", "4 failed")
}

func TestADrainFailsTheReleaseOfAMigration(t *testing.T) {
	s := newShop(t)
	s.deploy(service("step", "once:1", noRestart))
	s.deploy(s.stepWithImage("step:2"))
	for task := range s.Snapshot().TasksOfService(s.service("step").ID) {
		if task.Running() {
			node := *s.Snapshot().Node(task.NodeID)
			node.Spec.Availability = swarm.NodeAvailabilityDrain
			s.must(s.Commit(cluster.UpdateOf(&node)))
		}
	}
	s.pass(60)
	s.expectRunning()
	s.expectHistory("1 succeeded", "2 failed")
	if s.rollbackWritesStep(2) {
		t.Error("the rollback runs the step again")
	}
}

func TestARebootFailsOnlyTheReleaseOfAMigration(t *testing.T) {
	for name, tc := range map[string]struct {
		first  string
		policy func(*swarm.ServiceSpec)
		want   cluster.ReleaseState
	}{
		"a migration":           {"once:1", noRestart, cluster.ReleaseFailed},
		"one that is restarted": {"once:1", onFailure, cluster.ReleaseSucceeded},
		"a worker":              {"step:1", noRestart, cluster.ReleaseSucceeded},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.deploy(service("step", tc.first, tc.policy))
			s.deploy(s.stepWithImage("step:2"))
			for task := range s.Snapshot().TasksOfService(s.service("step").ID) {
				if task.Running() {
					status := swarm.TaskStatus{State: swarm.TaskStateFailed, Err: cluster.EndedWithEngineText}
					s.must(s.Commit(cluster.PatchTask(task.ID, cluster.TaskPatch{Status: &status})))
				}
			}
			s.pass(2)
			s.expectHistory("1 succeeded", "2 "+string(tc.want))
			if tc.want == cluster.ReleaseFailed {
				s.expectLateExit(tc.want)
			}
		})
	}
}

func TestRollbackNotesAboutUnfinishedMigrations(t *testing.T) {
	step := func(image string) swarm.ServiceSpec { return service("step", image, onFailure) }
	for want, deploy := range map[string]func(*shop){
		"it may run again": func(s *shop) {
			s.deploy(step("step:1"))
			s.deploy(step("once:2"))
			s.deploy(step("once:3"))
		},
		"is still running or being retried": func(s *shop) {
			s.deploy(step("once:1"))
			s.deploy(step("bad"))
		},
		"is stopped before it has finished": func(s *shop) {
			s.deploy(service("web", "app:1"))
			s.finish(s.begin("shop_step"), step("step:1"))
		},
	} {
		s := newShop(t)
		deploy(s)
		if notes := fmt.Sprint(s.rollBack(1).Notes); !strings.Contains(notes, want) {
			t.Errorf("the notes are %s, want %q", notes, want)
		}
	}
}

// skip lets a long time go by, in which the leader looks only every five minutes.
func (s *shop) skip(d time.Duration) {
	const step = 5 * time.Minute
	for ; d > 0; d -= step {
		for range s.Until(s.Now().Add(min(d, step))) {
		}
		s.settle(s.Now())
	}
}

func (s *shop) stepWithImage(image string) swarm.ServiceSpec {
	spec := service("step", image)
	spec.TaskTemplate.RestartPolicy = s.service("step").Spec.TaskTemplate.RestartPolicy
	return spec
}

// rollbackWritesStep plans a rollback without committing it.
func (s *shop) rollbackWritesStep(to int) bool {
	s.t.Helper()
	response, err := s.stack().RollBack(api.RollbackRequest{To: to}, s.IDs())
	s.must(err)
	return slices.ContainsFunc(response.Changed, func(svc api.StackService) bool { return svc.Name == "shop_step" })
}
