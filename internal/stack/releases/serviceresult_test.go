package releases

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

func (s *shop) behave(image string, do simulate.Action, seconds time.Duration) {
	s.must(s.SetBehavior(simulate.Behavior{Image: image, Do: do, After: seconds * time.Second}))
}

// setStatus reports a status for the tasks of a service that have been in a state for some time.
func (s *shop) setStatus(key string, from swarm.TaskState, age time.Duration, to swarm.TaskStatus) {
	to.Timestamp = s.Now()
	for t := range s.Snapshot().TasksOfService(s.service(key).ID) {
		if t.Status.State == from && s.Now().Sub(t.ReportedAt()) >= age {
			s.must(s.Commit(cluster.PatchTask(t.ID, cluster.TaskPatch{Status: &to})))
		}
	}
}

func TestWorkerThatExitsByDesign(t *testing.T) {
	for _, c := range []struct{ round, delay time.Duration }{{20 * time.Second, 5 * time.Second}, {0, time.Hour}} {
		s := newShop(t)
		delayed := func(s *swarm.ServiceSpec) { s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Delay: &c.delay} }
		for _, images := range [][2]string{{"app:1", "cron:1"}, {"app:2", "cron:1"}, {"app:2", "cron:2"}} {
			s.detach(service("web", images[0]), service("worker", images[1], delayed, replicas(2)))
			for range 90 {
				s.pass(1)
				s.setStatus("worker", "running", c.round, swarm.TaskStatus{State: "complete"})
			}
			if got := s.stack().Outcome(false); len(got.Warnings) > 0 {
				t.Errorf("%v: %+v", c, got)
			}
		}
		s.expectHistory("1 succeeded", "2 succeeded", "3 succeeded")
	}
}

func TestUpdateThatExitsWhileItsDatabaseStarts(t *testing.T) {
	for _, order := range []string{"stop-first", "start-first"} {
		for _, afterwards := range []simulate.Action{simulate.Obey, simulate.Crash} {
			t.Run(fmt.Sprint(order, " ", afterwards), func(t *testing.T) {
				s := newShop(t)
				web := func(image string) swarm.ServiceSpec {
					spec := service("web", image, replicas(3), goesBack)
					spec.UpdateConfig.Order, spec.UpdateConfig.Parallelism = order, 1
					return spec
				}
				s.deploy(web("app:1"))
				old := s.taskIDs("web")
				s.behave("db", simulate.Hang, 0)
				s.behave("app:2", simulate.Crash, 1)
				s.detach(service("db", "db"), web("app:2"))
				s.pass(100)
				s.expectHistory("1 succeeded", "2 rolling out")
				s.behave("db", simulate.Obey, 0)
				s.behave("app:2", afterwards, 1)
				s.pass(60)
				if afterwards == simulate.Obey {
					s.expectHistory("1 succeeded", "2 succeeded")
					s.expectRunning("db db", "web app:2", "web app:2", "web app:2")
					return
				}
				s.expectHistory("1 succeeded", "2 failed")
				s.expectRunning("db db", "web app:1", "web app:1", "web app:1")
				for _, id := range old[1:] {
					if task := s.Snapshot().Task(id); task == nil || !task.Running() {
						t.Error("a second good replica was replaced")
					}
				}
			})
		}
	}
}

func TestBrokenServicesDoNotExcuseEachOther(t *testing.T) {
	for _, do := range []simulate.Action{simulate.Crash, simulate.Unhealthy} {
		s := newShop(t)
		s.behave("a:2", do, 3)
		s.behave("b:2", do, 4)
		s.deploy(service("a", "a:1", goesBack), service("b", "b:1", goesBack))
		s.deploy(service("a", "a:2", goesBack), service("b", "b:2", goesBack))
		s.expectRunning("a a:1", "b b:1")
		s.deploy(service("c", "a:2"), service("d", "b:2"))
		if r := s.stack().newest(); r.State != cluster.ReleaseFailed {
			t.Errorf("%s: the release of new services is %s", do, r.State)
		}
	}
}

func TestLateCrashesTakeTheFailureAction(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1"), service("worker", "work:1", goesBack))
	s.behave("app:2", simulate.Hang, 0)
	s.behave("work:2", simulate.Crash, 12)
	s.detach(service("web", "app:2"), service("worker", "work:2", goesBack))
	s.pass(70)
	s.behave("app:2", simulate.Obey, 0)
	s.pass(120)
	s.expectHistory("1 succeeded", "2 failed")
	s.expectRunning("web app:2", "worker work:1")
	if reason := s.stack().newest().Reason; !statuscode.NonZeroExit.In(reason) {
		t.Errorf("the reason lacks the exit code: %s", reason)
	}
}

func TestWhoIsToBlameForAnUnchangedService(t *testing.T) {
	breakWorker := func(s *shop) {
		s.behave("work", simulate.Crash, 1)
		s.setStatus("worker", "running", 0, swarm.TaskStatus{State: "failed", Err: statuscode.NonZeroExit.Text(1)})
		s.pass(60)
	}
	t.Run("it was failing before", func(t *testing.T) {
		s := newShop(t)
		s.deploy(service("web", "app:1"), service("worker", "work"))
		breakWorker(s)
		got := s.await(service("web", "app:2"))
		if !strings.Contains(fmt.Sprint(got.Warnings), "shop_worker is unchanged") {
			t.Errorf("the outcome is %+v", got)
		}
		s.deploy(service("worker", "bad"))
		s.deploy(service("web", "app:3"))
		s.expectHistory("1 succeeded", "2 succeeded", "3 failed", "4 failed")
	})
	t.Run("the release broke it", func(t *testing.T) {
		s := newShop(t)
		s.deploy(service("web", "app:1"), service("worker", "work"))
		s.detach(service("web", "app:2"))
		breakWorker(s)
		s.deploy(service("web", "app:3"))
		s.expectHistory("1 succeeded", "2 failed", "3 failed")
	})
}

func TestExitCodeDecidesForAnUnhealthyMigration(t *testing.T) {
	for end, want := range map[swarm.TaskState]string{"complete": "2 succeeded", "failed": "2 failed"} {
		s := newShop(t)
		s.deploy(service("migrate", "once:1", noRestart, goesBack))
		s.behave("slow", simulate.Hang, 0)
		s.deploy(service("migrate", "slow", noRestart, goesBack))
		s.setStatus("migrate", "starting", 0, swarm.TaskStatus{State: "starting", Err: statuscode.HealthOverdue.Text("")})
		s.pass(400)
		s.expectHistory("1 succeeded", "2 rolling out")
		s.setStatus("migrate", "starting", 0, swarm.TaskStatus{State: end})
		s.pass(30)
		s.expectHistory("1 succeeded", want)
	}
}

func TestDependsOnSaysWhoWaitsForWhom(t *testing.T) {
	deploy := func(s *shop, db, web string) {
		stack := s.stack()
		order := []cluster.Dependency{{Service: "shop_web", On: "shop_db", Condition: conditionStarted}}
		id := stack.Begin(api.BeginRequest{DependsOn: order}, s.IDs()).ID
		s.commit(stack.Txn())
		s.write(service("db", db), service("web", web))
		s.report(id, cluster.ReleaseInterrupted, true)
	}
	s := newShop(t)
	s.deploy(service("web", "app:1"))
	s.behave("app:2", simulate.Crash, 1)
	deploy(s, "db", "app:2") // nothing shows when this database is ready
	s.pass(20)
	s.behave("app:2", simulate.Obey, 0)
	s.pass(30)
	s.behave("app:3", simulate.Hang, 0)
	deploy(s, "bad", "app:3")
	s.pass(15)
	s.expectHistory("1 succeeded", "2 succeeded", "3 failed")
}

func TestRolledBackReleaseKeepsItsCause(t *testing.T) {
	for _, status := range []swarm.TaskStatus{
		{State: "starting", Err: statuscode.ReadyTimeout.Text("40s", "GET / returns 404")},
		{State: "failed", Err: statuscode.NonZeroExit.Text(7)},
	} {
		s := newShop(t)
		s.deploy(service("web", "app:1", goesBack))
		s.behave("app:2", simulate.Hang, 0)
		s.detach(service("web", "app:2", goesBack))
		s.pass(20)
		s.setStatus("web", "starting", 0, status)
		s.pass(60)
		s.expectRunning("web app:1")
		if reason := s.stack().newest().Reason; strings.Count(reason, status.Err) != 1 {
			t.Errorf("the reason %q should have %q once", reason, status.Err)
		}
	}
}

func TestReleaseObeysMaxFailureRatio(t *testing.T) {
	web := func(image string) swarm.ServiceSpec {
		spec := service("web", image, replicas(4), goesBack)
		spec.UpdateConfig.Parallelism, spec.UpdateConfig.Delay, spec.UpdateConfig.MaxFailureRatio = 1, 30*time.Second, 0.5
		return spec
	}
	s := newShop(t)
	s.deploy(web("app:1"))
	s.detach(web("app:2"))
	for range 200 {
		s.pass(1)
		for task := range s.Snapshot().TasksOfService(s.service("web").ID) {
			if task.Slot == 1 && task.Running() && task.Spec.ContainerSpec.Image == "app:2" {
				failed := swarm.TaskStatus{State: "failed", Err: statuscode.NonZeroExit.Text(1), Timestamp: s.Now()}
				s.must(s.Commit(cluster.PatchTask(task.ID, cluster.TaskPatch{Status: &failed})))
			}
		}
	}
	if u := s.service("web").UpdateStatus; u.State != swarm.UpdateStateCompleted {
		t.Errorf("one of four replicas crashes: %s", u.Message)
	}
}

func TestServerThatKeepsExitingBeforeItIsReady(t *testing.T) {
	s := newShop(t)
	s.behave("app:1", simulate.Hang, 0)
	s.detach(service("web", "app:1", func(spec *swarm.ServiceSpec) {
		spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80, PublishedPort: 8080}}}
	}))
	for range 400 {
		s.pass(1)
		s.setStatus("web", "starting", 8*time.Second, swarm.TaskStatus{State: "complete"})
	}
	s.expectHistory("1 failed")
}
