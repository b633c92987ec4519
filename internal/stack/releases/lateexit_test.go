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

func TestNoRollbackRerunsAMigrationThatExitsLate(t *testing.T) {
	for restart, policy := range stepPolicies {
		for action, meanwhile := range duringMigration {
			for _, lasts := range []time.Duration{0, 20 * time.Hour} {
				for _, want := range []cluster.ReleaseState{cluster.ReleaseSucceeded, cluster.ReleaseFailed} {
					t.Run(fmt.Sprintf("%s/%s/%s/%s", restart, action, lasts, want), func(t *testing.T) {
						s := newShop(t)
						s.deploy(service("web", "app:1"), service("step", "once:1", policy))
						s.deploy(service("web", "app:2"), service("step", "step:2", policy))
						s.skip(lasts)
						meanwhile(s, func() { s.endStep(want) })
						s.expectLateExit(want)
					})
				}
			}
		}
	}
}

func (s *shop) endStep(state cluster.ReleaseState) {
	if state == cluster.ReleaseSucceeded {
		s.completeRunningTasks("step")
	} else {
		s.failRunningTasks("step")
	}
	s.pass(2)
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

func TestNoRollbackRerunsAFirstMigrationThatCompletesLate(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1"), service("step", "step:1", noRestart))
	s.deploy(service("web", "bad"))
	s.endStep(cluster.ReleaseSucceeded)
	s.deploy(service("step", "once:2", noRestart))
	if s.rollbackWritesStep(0) {
		t.Error("the rollback runs the step again")
	}
}

func TestRollbackOfAStepThatWasReplacedWhileItRan(t *testing.T) {
	for name, tc := range map[string]struct {
		uptime     time.Duration
		next       []string
		isRestored bool
	}{
		"the next version completes":        {0, []string{"once:3"}, false},
		"one completes, and the next fails": {0, []string{"once:3", "bad"}, false},
		"the next version crashes":          {0, []string{"bad"}, true},
		"it has proved to be a worker":      {10 * time.Minute, []string{"once:3"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.deploy(service("web", "app:1"), service("step", "once:1", noRestart))
			s.deploy(service("web", "app:2"), service("step", "step:2", noRestart))
			s.deploy(service("web", "app:3"))
			s.skip(tc.uptime)
			for _, image := range tc.next {
				s.deploy(s.stepWithImage(image))
			}
			if got := s.rollbackWritesStep(2); got != tc.isRestored {
				t.Errorf("the rollback restores the step: got %t, want %t", got, tc.isRestored)
			}
			if notes := fmt.Sprint(s.rollBack(2).Notes); strings.Contains(notes, "may run again") != tc.isRestored {
				t.Errorf("the notes are %s", notes)
			}
		})
	}
}

func TestRollbackRestoresAWorkerThatHasCompletedBefore(t *testing.T) {
	for restart, policy := range stepPolicies {
		for name, tc := range map[string]struct {
			uptime time.Duration
			image  string
			exit   cluster.ReleaseState
		}{
			"it crashes after a day":         {25 * time.Hour, "step:2", cluster.ReleaseFailed},
			"it exits with 0 after a day":    {25 * time.Hour, "step:2", cluster.ReleaseSucceeded},
			"its next version crashes early": {10 * time.Minute, "step:3", cluster.ReleaseFailed},
		} {
			t.Run(restart+"/"+name, func(t *testing.T) {
				s := newShop(t)
				s.deploy(service("web", "app:1"), service("step", "once:1", policy))
				s.deploy(service("web", "app:2"), service("step", "step:2", policy))
				s.skip(tc.uptime)
				s.deploy(service("web", "app:3"), service("step", tc.image, policy))
				s.deploy(service("web", "bad"))
				s.endStep(tc.exit)
				s.deploy(service("step", "bad", policy))
				s.rollBack(0)
				s.expectRunning("step "+tc.image, "web app:3")
			})
		}
	}
}

// skip lets time go by in which nothing happens.
func (s *shop) skip(d time.Duration) {
	for range s.Until(s.Now().Add(d)) {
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
