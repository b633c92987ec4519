package readiness_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// version returns a service with an image, and with ports and domains as in "80 53/udp a.test:80 expose=90".
func version(n uint64, targets string) *cluster.Service {
	s := &cluster.Service{SpecVersion: swarm.Version{Index: n}}
	s.ID, s.Spec.Name, s.Spec.Labels, s.Spec.EndpointSpec = "web", "web", map[string]string{}, &swarm.EndpointSpec{}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: fmt.Sprint("app:", n)}
	s.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
	for word := range strings.FieldsSeq(targets) {
		var p swarm.PortConfig
		if n, _ := fmt.Sscanf(word, "%d/%s", &p.TargetPort, &p.Protocol); n > 0 {
			s.Spec.EndpointSpec.Ports = append(s.Spec.EndpointSpec.Ports, p)
		} else if ports, ok := strings.CutPrefix(word, "expose="); ok {
			s.Spec.Labels[readiness.LabelExpose] = ports
		} else {
			s.Spec.Labels[cluster.LabelDomain] += word + " "
		}
	}
	return s
}

func task(id string, of *cluster.Service, state swarm.TaskState) *cluster.Task {
	t := &cluster.Task{SpecVersion: of.SpecVersion, ServiceAnnotations: of.Spec.Annotations}
	t.ID, t.ServiceID, t.NodeID, t.Spec = id, of.ID, "n1", of.Spec.TaskTemplate
	t.Endpoint = &swarm.Endpoint{Spec: *of.Spec.EndpointSpec}
	t.DesiredState, t.Status.State = swarm.TaskStateRunning, state
	return t
}

func snapshot(objects ...cluster.Object) *cluster.Snapshot {
	state := cluster.NewState()
	for _, o := range objects {
		state.Restore(o)
	}
	return state.Snapshot()
}

func TestOnlyUpdatesCompare(t *testing.T) {
	setting := func(value string) func(*cluster.Service) {
		return func(s *cluster.Service) { s.Spec.Labels[settings.UpdateReadyTimeout.Label] = value }
	}
	check := func(test string) func(*cluster.Service) {
		return func(s *cluster.Service) {
			s.Spec.TaskTemplate.ContainerSpec.Healthcheck = &container.HealthConfig{Test: []string{test}}
		}
	}
	const five = 5 * time.Minute
	for _, c := range []struct {
		name    string
		edit    func(*cluster.Service)
		pending bool
		timeout time.Duration
	}{
		{"an update", func(*cluster.Service) {}, true, five},
		{"a paused one", func(s *cluster.Service) { s.UpdateStatus.State = swarm.UpdateStatePaused }, true, five},
		{"a completed one", func(s *cluster.Service) { s.UpdateStatus.State = swarm.UpdateStateCompleted }, false, five},
		{"none", func(s *cluster.Service) { s.UpdateStatus = nil }, false, five},
		{"no port", func(s *cluster.Service) { s.Spec.EndpointSpec.Ports = nil }, false, five},
		{"a health check", check("CMD"), true, five},
		{"one that is off", check("NONE"), true, five},
		{"more time", setting("10 M"), true, 10 * time.Minute},
		{"off", setting("Off"), false, 0},
		{"0", setting("0"), false, 0},
	} {
		svc := version(2, "80")
		c.edit(svc)
		snap := snapshot(readyNode(), task("old", version(1, "80"), swarm.TaskStateRunning))
		got, _ := readiness.Of(snap, svc, task("new", svc, swarm.TaskStateAssigned), nil)
		if got.Pending != c.pending || got.Timeout != c.timeout {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
	old := task("old", version(1, "80"), swarm.TaskStateAssigned)
	if _, told := readiness.Of(snapshot(), version(2, "80"), old, nil); told {
		t.Error("a restart of the old version is compared")
	}
}

func TestAPausedUpdateProtectsAReplicaThatStartedLate(t *testing.T) {
	svc, old := version(2, "80"), task("old", version(1, "80"), swarm.TaskStateRunning)
	svc.UpdateStatus.State, old.Details = swarm.UpdateStatePaused, &cluster.StatusDetails{Cause: cluster.CauseReadyTimeout}
	got, _ := readiness.Of(snapshot(readyNode(), old), svc, task("new", svc, swarm.TaskStateAssigned), nil)
	if got.Lenient {
		t.Error("a replica of the failed version would run without meeting the baseline")
	}
}

func TestFailedAloneAsksForTheCause(t *testing.T) {
	for cause, want := range map[cluster.Cause]bool{cluster.CauseReadyTimeout: true, "": false} {
		svc, task := &cluster.Service{}, &cluster.Task{Details: &cluster.StatusDetails{Cause: cause}}
		svc.ID, svc.UpdateStatus = "s", &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
		task.ID, task.ServiceID, task.Status = "t", "s", swarm.TaskStatus{State: swarm.TaskStateFailed, Err: "other words"}
		state := cluster.NewState()
		state.Restore(task)
		if got := readiness.FailedAlone(state.Snapshot(), svc); got != want {
			t.Errorf("with the cause %q: %t", cause, got)
		}
	}
}

func TestABackendIsComparedIfItHasANetwork(t *testing.T) {
	svc := version(2, "")
	next := task("new", svc, swarm.TaskStateAssigned)
	next.NetworksAttachments = make([]swarm.NetworkAttachment, 1)
	if got, _ := readiness.Of(snapshot(), svc, next, nil); !got.Pending {
		t.Errorf("%+v", got)
	}
}

func TestWhichUpdatesAreRollbacks(t *testing.T) {
	release := func(stack string, number, restores int, state cluster.ReleaseState, has uint64) cluster.Object {
		return &cluster.Release{
			ID: fmt.Sprint(stack, number), Stack: stack, Number: number, Restores: restores, State: state,
			Services: []swarm.ServiceSpec{version(has, "80").Spec},
		}
	}
	const updating, out = swarm.UpdateStateUpdating, cluster.ReleaseRollingOut
	for _, c := range []struct {
		name     string
		state    swarm.UpdateState
		history  []cluster.Object
		rollback bool
	}{
		{"of a service", swarm.UpdateStateRollbackStarted, nil, true},
		{"a paused one", swarm.UpdateStateRollbackPaused, nil, true},
		{"of a stack", updating, []cluster.Object{release("shop", 2, 0, out, 2), release("shop", 3, 1, out, 1)}, true},
		{"its later step", updating, []cluster.Object{release("shop", 3, 1, cluster.ReleaseDeploying, 2)}, true},
		{"of another stack", updating, []cluster.Object{release("blog", 3, 1, out, 1)}, false},
		{"an update after it", updating, []cluster.Object{release("shop", 3, 2, cluster.ReleaseSucceeded, 2)}, false},
		{"a deployment after it", updating,
			[]cluster.Object{release("shop", 3, 1, out, 1), release("shop", 4, 0, cluster.ReleaseDeploying, 1)}, false},
	} {
		svc := version(1, "80")
		svc.UpdateStatus.State, svc.Spec.Labels[cluster.LabelStack] = c.state, "shop"
		snap := snapshot(append(c.history, readyNode(), task("old", version(2, "80"), swarm.TaskStateRunning))...)
		got, _ := readiness.Of(snap, svc, task("new", svc, swarm.TaskStateAssigned), nil)
		if got.Rollback != c.rollback || !got.Pending {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}

func TestAReplicaThatServesSurvivesTheTimeout(t *testing.T) {
	for _, c := range []struct {
		name   string
		other  swarm.TaskState
		config *swarm.UpdateConfig
		want   bool
	}{
		{"it is alone", swarm.TaskStateShutdown, nil, true},
		{"another serves", swarm.TaskStateRunning, nil, false},
		{"the update is to continue", swarm.TaskStateShutdown, &swarm.UpdateConfig{FailureAction: "continue"}, false},
		{"it tolerates failures", swarm.TaskStateShutdown, &swarm.UpdateConfig{MaxFailureRatio: 1}, false},
	} {
		svc := version(2, "80")
		svc.Spec.UpdateConfig, svc.UpdateStatus = c.config, nil // a later change of the service may have cleared it
		next := task("new", svc, swarm.TaskStateStarting)
		next.Status.Err, next.Status.ContainerStatus = "not ready yet", &swarm.ContainerStatus{PID: 7}
		got := readiness.SurvivesTimeout(snapshot(next, task("old", version(1, "80"), c.other)), svc, next)
		if got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}
