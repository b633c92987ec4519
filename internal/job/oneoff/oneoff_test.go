package oneoff

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/template"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func web() *cluster.Service {
	s := &cluster.Service{}
	s.ID, s.Spec.Name, s.Spec.Mode.Replicated = "s1", "web", &swarm.ReplicatedService{}
	s.Spec.Labels = map[string]string{cluster.LabelDomain: "a.test", "team": "x"}
	s.Spec.TaskTemplate = swarm.TaskSpec{
		ContainerSpec: &swarm.ContainerSpec{
			Image: "app:1", Command: []string{"entry"}, Args: []string{"serve"}, Hostname: "web", TTY: true,
			Env:    []string{"A=1", "B=2", "WHO={{.Service.ID}}/{{.Task.Slot}}"},
			Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data"}},
		},
		Networks:  []swarm.NetworkAttachmentConfig{{Target: "n", Aliases: []string{"web"}}},
		Placement: &swarm.Placement{MaxReplicas: 1},
	}
	return s
}

func snapshotOf(objects ...cluster.Object) *cluster.Snapshot {
	state, n := cluster.NewState(), &cluster.Node{}
	n.ID, n.Description.Hostname = "n1", "vm1"
	for _, o := range append(objects, n) {
		state.Restore(o)
	}
	return state.Snapshot()
}

func mustTask(t *testing.T, id string, req api.RunRequest) *cluster.Task {
	t.Helper()
	task, err := NewTask(snapshotOf(), web(), req, id, start)
	if err != nil {
		t.Fatal(err)
	}
	return task
}

func TestTaskIsNoReplica(t *testing.T) {
	svc := web()
	before, _ := json.Marshal(svc)
	task, err := NewTask(snapshotOf(svc), svc, api.RunRequest{Env: []string{"A=3"}}, "t1", start)
	if after, _ := json.Marshal(svc); err != nil || string(after) != string(before) {
		t.Fatalf("%v; the service is now %s", err, after)
	}
	snap, c := snapshotOf(svc, task), task.Spec.ContainerSpec
	for what, ok := range map[string]bool{
		"is hidden from readers of replicas": len(slices.Collect(snap.TasksOfService("s1"))) == 0,
		"is found on request":                len(slices.Collect(snap.OneOffs("s1"))) == 1,
		"is not one of another service":      len(slices.Collect(snap.OneOffs("s2"))) == 0,
		"gets no traffic":                    !task.NeedsIngress() && task.Endpoint == nil,
		"has no name of the service":         c.Hostname == "" && task.Spec.Networks[0].Aliases == nil,
		"has no health check":                slices.Equal(c.Healthcheck.Test, []string{"NONE"}),
		"has no terminal unless asked":       !c.TTY,
		"fits beside the replicas":           task.Spec.Placement.MaxReplicas == 0,
		"waits for its client":               task.DesiredState == swarm.TaskStateReady,
	} {
		if !ok {
			t.Errorf("it is not true that the task %s", what)
		}
	}
}

func TestFlagsAreDockers(t *testing.T) {
	const env = " [A=1 B=2 WHO=s1/1]"
	for _, c := range []struct {
		req  api.RunRequest
		want string
	}{
		{api.RunRequest{}, `["entry"] ["serve"]` + env},
		{api.RunRequest{Command: []string{"ls"}}, `["entry"] ["ls"]` + env},
		{api.RunRequest{Entrypoint: new("sh")}, `["sh"] []` + env},
		{api.RunRequest{Entrypoint: new(""), Command: []string{"ls"}}, `[""] ["ls"]` + env},
		{api.RunRequest{Env: []string{"A={{{x}}", "B"}}, `["entry"] ["serve"] [WHO=s1/1 A={{{x}} B]`},
		{api.RunRequest{Env: []string{"=x"}}, "an environment variable has no name; write NAME=VALUE"},
		{api.RunRequest{Workdir: "tmp"}, `the working directory "tmp" is invalid; give an absolute path`},
	} {
		task, err := NewTask(snapshotOf(), web(), c.req, "t1", start)
		got := fmt.Sprint(err)
		if err == nil {
			values, spec := template.ContextOf(task, "n1", swarm.NodeDescription{}), task.Spec.ContainerSpec
			expanded, err := values.Expand(spec)
			if err != nil {
				t.Fatal(err)
			}
			got = fmt.Sprintf("%q %q %v", spec.Command, spec.Args, expanded.Env)
		}
		if got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestStatus(t *testing.T) {
	const goesOn = -1
	for _, c := range []struct {
		state      swarm.TaskState
		node, err  string
		code, want int
		exited     bool
		says       string
	}{
		{swarm.TaskStateNew, "", "", 0, goesOn, false, ""},
		{swarm.TaskStatePending, "", "no suitable node", 0, 125, false, "no suitable node"},
		{swarm.TaskStatePending, "", "its volume data is being moved", 0, goesOn, false, "is being moved"},
		{swarm.TaskStatePreparing, "n1", "no answer", 0, goesOn, false, "no answer"},
		{swarm.TaskStateRejected, "n1", "No such image", 0, 125, false, "on node vm1: No such image"},
		{swarm.TaskStateComplete, "n1", "", 0, 0, true, ""},
		{swarm.TaskStateFailed, "n1", "task: non-zero exit (127)", 127, 127, true, ""},
		{swarm.TaskStateFailed, "n1", "task: non-zero exit (137): no memory", 137, 137, true, "no memory"},
		{swarm.TaskStateFailed, "n1", "starting container failed: not found", 127, 127, false, "not found"},
		{swarm.TaskStateFailed, "n1", "starting container failed: denied", 126, 126, false, "denied"},
		{swarm.TaskStateFailed, "n1", "starting container failed: no user", 128, 125, false, "no user"},
		{swarm.TaskStateOrphaned, "n1", "the node is down", 0, 125, false, "may still run"},
		{swarm.TaskStateFailed, "n1", cluster.EndedWithEngineText, 143, 125, false, "was interrupted"},
		{swarm.TaskStateShutdown, "n1", "", 0, 125, false, "was stopped"},
	} {
		task := mustTask(t, "t1", api.RunRequest{})
		task.NodeID = c.node
		task.Status = swarm.TaskStatus{State: c.state, Err: c.err, ContainerStatus: &swarm.ContainerStatus{ExitCode: c.code}}
		if c.exited && c.code != 0 || task.EndedWithEngine() {
			task.Details = &cluster.StatusDetails{Cause: cluster.CauseExited}
		}
		st := Status(snapshotOf(web(), task), task)
		says := st.Failure + st.Waiting
		if st.Ended != (c.want != goesOn) || st.ExitCode != max(c.want, 0) || st.Exited != c.exited ||
			!strings.Contains(says, c.says) || c.says == "" && says != "" {
			t.Errorf("%+v: got %+v", c, st)
		}
	}
	st := Status(snapshotOf(), mustTask(t, "t1", api.RunRequest{}))
	if st.ExitCode != 125 || !strings.Contains(st.Failure, "service web was removed") {
		t.Errorf("without its service: %+v", st)
	}
}

func TestSecondWriter(t *testing.T) {
	for name, change := range map[string]func(*cluster.Task){
		"writes":       func(*cluster.Task) {},
		"writes once":  func(r *cluster.Task) { r.ServiceID, r.OneOff = "", &cluster.OneOff{ServiceID: "s1"} },
		"reads":        func(r *cluster.Task) { r.Spec.ContainerSpec.Mounts[0].ReadOnly = true },
		"has ended":    func(r *cluster.Task) { r.Status.State = swarm.TaskStateFailed },
		"is elsewhere": func(r *cluster.Task) { r.NodeID = "n2" },
		"has another":  func(r *cluster.Task) { r.Spec.ContainerSpec.Mounts[0].Source = "other" },
	} {
		task, replica := mustTask(t, "t1", api.RunRequest{}), mustTask(t, "t2", api.RunRequest{})
		task.NodeID, replica.NodeID, replica.OneOff, replica.ServiceID = "n1", "n1", nil, "s1"
		task.Status.State, replica.Status.State = swarm.TaskStateAssigned, swarm.TaskStateRunning
		change(replica)
		if got := secondWriter(snapshotOf(task, replica), task); (got != "") != strings.HasPrefix(name, "writes") {
			t.Errorf("a replica that %s: %q", name, got)
		}
	}
}

func TestSecondWriterNamesEveryVolume(t *testing.T) {
	tasks := []*cluster.Task{mustTask(t, "t1", api.RunRequest{}), mustTask(t, "t2", api.RunRequest{})}
	for _, task := range tasks {
		task.NodeID, task.Status.State = "n1", swarm.TaskStateRunning
		task.Spec.ContainerSpec.Mounts = []mount.Mount{{Type: "volume", Source: "config"}, {Type: "volume", Source: "db"}}
	}
	if got := secondWriter(snapshotOf(tasks[0], tasks[1]), tasks[0]); !strings.Contains(got, "config and db") {
		t.Errorf("the warning is %q", got)
	}
}

func replicaOn(node string, slot int, desired, state swarm.TaskState) *cluster.Task {
	r := volumeplace.Sample(web(), slot)
	r.ID, r.NodeID, r.DesiredState, r.Status.State = fmt.Sprint("r", slot), node, desired, state
	r.Status.ContainerStatus = &swarm.ContainerStatus{ContainerID: "c"}
	return r
}

func TestSlotIsTheLowestWhateverItsState(t *testing.T) {
	second := replicaOn("n1", 2, swarm.TaskStateRunning, swarm.TaskStateRunning)
	for desired, want := range map[swarm.TaskState]int{
		swarm.TaskStateReady: 1, swarm.TaskStateShutdown: 1, swarm.TaskStateRemove: 2,
	} {
		if got := slotFor(snapshotOf(replicaOn("n1", 1, desired, swarm.TaskStateFailed), second), web()); got != want {
			t.Errorf("the first replica has the desired state %s: got slot %d, want %d", desired, got, want)
		}
	}
}

func TestWhoseData(t *testing.T) {
	volume, bind := mount.Mount{Type: mount.TypeVolume, Source: "data"}, mount.Mount{Type: mount.TypeBind, Source: "/a"}
	for _, c := range []struct {
		mount    mount.Mount
		replicas uint64
		node     string
		state    swarm.TaskState
		want     string
	}{
		{volume, 1, "n1", swarm.TaskStateRunning, ""},
		{volume, 0, "n1", swarm.TaskStateShutdown, ""},
		{volume, 2, "n1", swarm.TaskStateRunning, "replica web.1 on node vm1"},
		{volume, 1, "n2", swarm.TaskStateRunning, "may be empty"},
		{bind, 1, "n1", swarm.TaskStateFailed, ""},
		{bind, 1, "n2", swarm.TaskStateRunning, "may be empty"},
		{mount.Mount{Type: mount.TypeBind, Source: "/a", ReadOnly: true}, 2, "n2", swarm.TaskStateRunning, ""},
	} {
		svc, task := web(), mustTask(t, "t1", api.RunRequest{})
		replica := replicaOn(c.node, 1, swarm.TaskStateRunning, c.state)
		svc.Spec.Mode.Replicated.Replicas, task.NodeID = &c.replicas, "n1"
		task.Spec.ContainerSpec.Mounts = []mount.Mount{c.mount}
		replica.Spec = task.Spec
		got := whoseData(snapshotOf(svc, task, replica), task)
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestDue(t *testing.T) {
	var all []cluster.Object
	add := func(id string, detached bool, state swarm.TaskState, age time.Duration) *cluster.Task {
		task := mustTask(t, id, api.RunRequest{Detach: detached})
		task.Status.State, task.UpdatedAt = state, start.Add(-age)
		all = append(all, task)
		return task
	}
	add("held", false, swarm.TaskStateComplete, 0)
	add("released", false, swarm.TaskStateRunning, 0)
	add("of an earlier leader", false, swarm.TaskStateRunning, time.Second)
	add("detached", true, swarm.TaskStateRunning, 2*keepFor)
	add("old", true, swarm.TaskStateComplete, 2*keepFor).OneOff.ServiceID = "s2"
	for i := range keepCount + 1 {
		add(fmt.Sprint("ended ", i), true, swarm.TaskStateFailed, time.Duration(i)*time.Minute)
	}
	var h Holders
	h.Hold("held")
	h.Hold("released")()
	for _, c := range h.Due(snapshotOf(all...), start.Add(-wallclock.TrustedAfter)) {
		if c.ID == "old" {
			t.Error("a task expires before the clock is trusted")
		}
	}
	var got []string
	for _, c := range h.Due(snapshotOf(all...), start) {
		got = append(got, c.ID)
	}
	if want := []string{"released", "of an earlier leader", "ended 20", "old"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReadOnlyHostDataHasNoWriter(t *testing.T) {
	for _, readOnly := range []bool{false, true} {
		replica := replicaOn("n1", 1, swarm.TaskStateRunning, swarm.TaskStateRunning)
		replica.Spec.ContainerSpec = &swarm.ContainerSpec{}
		replica.HostData = []cluster.HostData{{Volume: "html", Path: "/html", ReadOnly: readOnly}}
		task := *replica
		task.ID = "run"
		if got := secondWriter(snapshotOf(replica), &task); (got == "") != readOnly {
			t.Errorf("read-only %v: got %q", readOnly, got)
		}
	}
}
