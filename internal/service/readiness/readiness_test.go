package readiness_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/service/readiness"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// version returns a service with an image, and with ports and domains as in "80 53/udp a.test:80".
func version(n uint64, targets string) *cluster.Service {
	s := &cluster.Service{SpecVersion: swarm.Version{Index: n}}
	s.ID, s.Spec.Name, s.Spec.Labels, s.Spec.EndpointSpec = "web", "web", map[string]string{}, &swarm.EndpointSpec{}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: fmt.Sprint("app:", n)}
	s.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
	for word := range strings.FieldsSeq(targets) {
		var p swarm.PortConfig
		if n, _ := fmt.Sscanf(word, "%d/%s", &p.TargetPort, &p.Protocol); n > 0 {
			s.Spec.EndpointSpec.Ports = append(s.Spec.EndpointSpec.Ports, p)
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

func name(t protocol.Target) string {
	if t.UDP {
		return fmt.Sprint(t.Port, "/udp")
	}
	return strings.TrimPrefix(t.String(), ":")
}

// compare returns what the task "new" must do, and which replicas were asked. does has what each running task does, as
// in "80 a.test:80!"; with the mark it answers.
func compare(t *testing.T, svc *cluster.Service, running []*cluster.Task, does map[string]string) (want, asked string) {
	node := &cluster.Node{}
	node.ID, node.Status.State = "n1", swarm.NodeStateReady
	next := task("new", svc, swarm.TaskStateAssigned)
	next.Replaces = "b"
	changes := []cluster.Change{cluster.CreateOf(node), cluster.CreateOf(svc), cluster.CreateOf(next)}
	for i, r := range running {
		r.Slot = i + 1
		changes = append(changes, cluster.CreateOf(r))
	}
	state := cluster.NewState()
	if _, err := state.Apply(&cluster.Txn{Time: time.Now(), Changes: changes}, 1); err != nil {
		t.Fatal(err)
	}
	ask := &replicas{does: does}
	expected, unchecked := readiness.Compare(state.Snapshot(), next, ask)
	var words []string
	for _, e := range expected {
		words = append(words, name(e.Target)+strings.Repeat("!", int(e.Response-protocol.Listens)))
	}
	if unchecked {
		words = append(words, "unchecked")
	}
	return strings.Join(words, " "), ask.asked
}

// replicas answers as does says; see compare. The ports of a replica are all exposed.
type replicas struct {
	does  map[string]string
	asked string
}

func (r *replicas) Responses(t *cluster.Task, at []protocol.Target) (responses []protocol.Response, err error) {
	if r.asked += t.ID; r.does[t.ID] == "silent" {
		return nil, errors.New("silent")
	}
	for _, target := range at {
		response, words := protocol.Closed, " "+r.does[t.ID]+" "
		if strings.Contains(words, " "+name(target)+" ") {
			response = protocol.Listens
		} else if strings.Contains(words, " "+name(target)+"! ") {
			response = protocol.Answers
		}
		responses = append(responses, response)
	}
	return responses, nil
}

func (r *replicas) Exposed(t *cluster.Task) (exposed []protocol.Expectation, err error) {
	if r.asked += t.ID; r.does[t.ID] == "silent" {
		return nil, errors.New("silent")
	}
	for word := range strings.FieldsSeq(r.does[t.ID]) {
		e := protocol.Expectation{Response: protocol.Listens, Exposed: true}
		if _, err := fmt.Sscan(word, &e.Target.Port); err == nil {
			exposed = append(exposed, e)
		}
	}
	return exposed, nil
}

func snapshot(objects ...cluster.Object) *cluster.Snapshot {
	state := cluster.NewState()
	for _, o := range objects {
		state.Restore(o)
	}
	return state.Snapshot()
}

func TestANewReplicaMustDoWhatTheOldOnesDid(t *testing.T) {
	for _, c := range []struct{ name, before, after, old, want string }{
		{"ports", "80 53/udp", "80 53/udp", "80 53/udp", "80 53/udp"},
		{"a port that nothing listened on", "80 443", "80 443", "80", "80"},
		{"a domain", "a.test:80", "a.test:80", "a.test:80!", "a.test:80!"},
		{"a domain that answered with errors", "a.test:80", "a.test:80", "a.test:80", "a.test:80"},
		{"a broken service", "80 a.test:80", "80 a.test:80", "", ""},
		{"another port", "80 81", "3000 81", "80", "3000"},
		{"another port for one that was closed", "80 81", "3000 81", "81", "81"},
		{"a port of another protocol", "80", "53/udp", "80", ""},
		{"one more port", "80", "80 81", "80", "80"},
		{"a port less", "80 81", "81", "80", ""},
		{"another port of a domain", "a.test:80", "a.test:3000", "a.test:80!", "a.test:3000!"},
		{"the image's port", "a.test:80", "a.test", "a.test:80!", "a.test!"},
		{"another name", "a.test:80", "b.test/x:81", "a.test:80!", "b.test/x:81!"},
		{"a backend", "", "", "9000 9001", "9000 9001"},
		{"a worker", "", "", "", ""},
		{"a silent node", "80", "80", "silent", "unchecked"},
		{"that of a backend", "", "", "silent", "unchecked"},
		{"a domain in place of a port", "80", "a.test:80", "80 a.test:80!", "a.test:80!"},
	} {
		old := []*cluster.Task{task("b", version(1, c.before), swarm.TaskStateRunning)}
		if got, _ := compare(t, version(2, c.after), old, map[string]string{"b": c.old}); got != c.want {
			t.Errorf("%s: it must do %q, want %q", c.name, got, c.want)
		}
	}
}

func TestWhichReplicasAreAsked(t *testing.T) {
	const works = "a.test:80!"
	for _, c := range []struct {
		name         string
		old, current string
		state        swarm.UpdateState
		does         map[string]string
		want, asked  string
	}{
		{"the one that is replaced", "abc", "", "", map[string]string{"b": works}, works, "b"},
		{"another if that is broken", "abc", "", "", map[string]string{"b": "a.test:80", "a": works}, works, "ba"},
		{"or silent", "abc", "", "", map[string]string{"b": "silent", "a": works}, works, "ba"},
		{"one that tells is enough", "ab", "", "", map[string]string{"b": "silent"}, "", "ba"},
		{"at most three", "abcd", "", "", map[string]string{"d": works}, "", "bac"},
		{"a new one after the last old one", "", "x", "", map[string]string{"x": works}, works, "x"},
		{"old ones in a paused update", "a", "x", swarm.UpdateStatePaused, map[string]string{"a": works}, works, "a"},
		{"but no new ones", "", "x", swarm.UpdateStatePaused, map[string]string{"x": works}, "", ""},
	} {
		svc := version(2, "a.test:80")
		if c.state != "" {
			svc.UpdateStatus.State = c.state
		}
		var running []*cluster.Task
		for _, id := range c.current {
			running = append(running, task(string(id), svc, swarm.TaskStateRunning))
		}
		for _, id := range c.old {
			running = append(running, task(string(id), version(1, "a.test:80"), swarm.TaskStateRunning))
		}
		if got, asked := compare(t, svc, running, c.does); got != c.want || asked != c.asked {
			t.Errorf("%s: it must do %q after asking %q; want %q after %q", c.name, got, asked, c.want, c.asked)
		}
	}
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
		{"a health check", check("CMD"), false, five},
		{"one that is off", check("NONE"), true, five},
		{"more time", setting("10 M"), true, 10 * time.Minute},
		{"off", setting("Off"), false, 0},
		{"0", setting("0"), false, 0},
	} {
		svc := version(2, "80")
		c.edit(svc)
		got, _ := readiness.Of(snapshot(), svc, task("new", svc, swarm.TaskStateAssigned))
		if got.Pending != c.pending || got.Timeout != c.timeout {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
	old := task("old", version(1, "80"), swarm.TaskStateAssigned)
	if _, told := readiness.Of(snapshot(), version(2, "80"), old); told {
		t.Error("a restart of the old version is compared")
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
	if got, _ := readiness.Of(snapshot(), svc, next); !got.Pending {
		t.Errorf("%+v", got)
	}
}

func TestARollbackIsNotCompared(t *testing.T) {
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
		svc.UpdateStatus.State, svc.Spec.Labels[stacklabel.Key] = c.state, "shop"
		got, _ := readiness.Of(snapshot(c.history...), svc, task("new", svc, swarm.TaskStateAssigned))
		if got.Rollback != c.rollback || got.Pending == c.rollback {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}

func TestTheTimeoutSparesAReplicaThatServes(t *testing.T) {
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
		if got := readiness.Spared(snapshot(next, task("old", version(1, "80"), c.other)), svc, next); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}
