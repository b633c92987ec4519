package orchestrator

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// heldUpdate begins an update of three replicas whose first new task stays starting, and returns that task.
func heldUpdate(t *testing.T, settings string, edit func(*swarm.ServiceSpec)) (*sim, *cluster.Task) {
	s := newSim(t)
	s.runScript("node add n1\n\nnetwork add ingress ingress\n\nservice web replicas=3 " + settings +
		"\n\nrun 1s\n\nfreeze app:2\n")
	s.setService("web", func(c *cluster.Service) {
		if err := editService(c, []string{"image=app:2"}); err != nil {
			t.Fatal(err)
		}
		edit(&c.Spec)
	})
	s.runScript("run 1s")
	for task := range s.state.Snapshot().TasksOfService("web") {
		if task.Status.State == swarm.TaskStateStarting {
			return s, task
		}
	}
	t.Fatal("no task is starting:\n" + s.table())
	return nil, nil
}

func (s *sim) report(t *cluster.Task, state swarm.TaskState, cause cluster.Cause) {
	s.commit(cluster.PatchTask(t.ID, cluster.TaskPatch{
		Status: &swarm.TaskStatus{State: state, Timestamp: s.now}, Details: &cluster.StatusDetails{Cause: cause},
		AppliedAt: s.now,
	}))
}

func TestTheFirstReplicaIsTriedIfNothingElseChecksIt(t *testing.T) {
	plain := func(*swarm.ServiceSpec) {}
	for _, c := range []struct {
		name, settings string
		edit           func(*swarm.ServiceSpec)
		cause          cluster.Cause
		tried          bool
	}{
		{"a worker", "", plain, "", true},
		{"start-first", "order=start-first", plain, "", true},
		{"a published port", "port=80:80", plain, "", false},
		{"a check by its node", "", plain, cluster.CauseChecked, false},
		{"failures do not matter", "failure=continue", plain, "", false},
		{"a health check", "", func(spec *swarm.ServiceSpec) {
			spec.TaskTemplate.ContainerSpec.Healthcheck = &container.HealthConfig{Test: []string{"CMD", "true"}}
		}, "", false},
	} {
		s, first := heldUpdate(t, c.settings, c.edit)
		s.report(first, swarm.TaskStateRunning, c.cause)
		early := s.runScript("heal app:2\n\nafter 2s\n\nleader\n\nafter 2s")
		if strings.Contains(early, "app:1:2") != c.tried || strings.Contains(early, "must run for 5s") != c.tried {
			t.Errorf("%s:\n%s", c.name, early)
		}
		if late := s.runScript("after 2s"); !strings.Contains(late, "[n1/app:2:3]") {
			t.Errorf("%s, after the monitor period:\n%s", c.name, late)
		}
	}
}

func TestAWorkerThatCrashesSoonCostsOneReplica(t *testing.T) {
	s, first := heldUpdate(t, "", func(*swarm.ServiceSpec) {})
	s.report(first, swarm.TaskStateRunning, "")
	got := s.runScript("heal app:2\n\nafter 3s\n\nfail web.1\n\nafter 1s")
	if !strings.Contains(got, "[n1/app:1:2] paused") {
		t.Error(got)
	}
}

func TestAReplicaThatIsLateFailsTheUpdateAndKeepsRunning(t *testing.T) {
	s, first := heldUpdate(t, "replicas=1", func(*swarm.ServiceSpec) {})
	s.report(first, swarm.TaskStateStarting, cluster.CauseReadyTimeout)
	if got := s.runScript("after 1m"); !strings.Contains(got, "paused") || !s.state.Snapshot().Task(first.ID).Wanted() {
		t.Error(got, s.table())
	}
}
