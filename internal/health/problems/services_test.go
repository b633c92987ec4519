package problems

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

var now = time.Unix(1_800_000_000, 0)

// has looks for a finding. A finding that is not ok must come with advice.
func has(fs []Finding, check string, level Level, says string) bool {
	return slices.ContainsFunc(fs, func(f Finding) bool {
		return f.Check == check && f.Level == level && strings.Contains(f.Says, says) &&
			(level == Ok) == (f.Cure == "")
	})
}

// snapshot returns a cluster with objects that were created at a time.
func snapshot(t *testing.T, created time.Time, changes ...cluster.Change) *cluster.Snapshot {
	t.Helper()
	state := cluster.NewState()
	if _, err := state.Apply(&cluster.Txn{Time: created, Changes: changes}, 1); err != nil {
		t.Fatal(err)
	}
	return state.Snapshot()
}

func TestServices(t *testing.T) {
	replicas := uint64(2)
	web := func(update *swarm.UpdateStatus, second swarm.TaskStatus) []cluster.Change {
		s := &cluster.Service{Service: swarm.Service{ID: "web", UpdateStatus: update}}
		s.Spec.Name, s.Spec.Mode.Replicated = "web", &swarm.ReplicatedService{Replicas: &replicas}
		changes := []cluster.Change{cluster.CreateOf(s)}
		for i, st := range []swarm.TaskStatus{{State: swarm.TaskStateRunning}, second} {
			changes = append(changes, cluster.CreateOf(&cluster.Task{Task: swarm.Task{
				ID:           fmt.Sprint("task", i),
				ServiceID:    "web",
				Slot:         i + 1,
				DesiredState: swarm.TaskStateRunning,
				Status:       st,
			}}))
		}
		return changes
	}
	const noNode = "no suitable node (insufficient resources on 3 nodes)"
	running := swarm.TaskStatus{State: swarm.TaskStateRunning}
	preparing := swarm.TaskStatus{State: swarm.TaskStatePreparing}
	unproven := swarm.TaskStatus{
		State: swarm.TaskStateStarting, Err: "not ready yet", ContainerStatus: &swarm.ContainerStatus{PID: 7},
	}
	closed := func(since time.Duration) swarm.TaskStatus {
		return swarm.TaskStatus{State: swarm.TaskStateRunning, Err: "not listening", Timestamp: now.Add(-since)}
	}
	paused := &swarm.UpdateStatus{State: swarm.UpdateStatePaused, Message: "update paused due to failure"}
	for _, c := range []struct {
		name    string
		changes []cluster.Change
		age     time.Duration
		level   Level
		says    string
	}{
		{"none", []cluster.Change{cluster.CreateOf(&cluster.Node{Node: swarm.Node{ID: "n1"}})}, 0,
			Ok, "there are no services"},
		{"complete", web(nil, running), time.Hour, Ok, "the only service is in its desired state"},
		{"no suitable node", web(nil, swarm.TaskStatus{State: swarm.TaskStatePending, Err: noNode}), time.Hour,
			Warning, "web: 1/2 replicas running; " + noNode},
		{"starting", web(nil, preparing), time.Second, Ok, "the only service is in its desired state"},
		{"a slow first start", web(nil, preparing), 4 * time.Minute, Ok, "the only service is in its desired state"},
		{"a first start that does not listen yet", web(nil, closed(time.Minute)), 4 * time.Minute, Ok, "the only service"},
		{"no node for a first start", web(nil, swarm.TaskStatus{State: swarm.TaskStatePending, Err: noNode}), time.Second,
			Warning, noNode},
		{"not ready yet", web(nil, unproven), time.Minute, Ok, "the only service is in its desired state"},
		{"not ready for long", web(nil, unproven), 6 * time.Minute, Warning,
			"web: 1/2 replicas running; not ready yet"},
		{"a closed port", web(nil, closed(time.Minute)), time.Hour, Warning,
			"web: 2/2 replicas running; not listening"},
		{"a port that may still open", web(nil, closed(time.Second)), time.Hour, Ok,
			"the only service is in its desired state"},
		{"starting for too long", web(nil, preparing), time.Hour, Warning, "web: 1/2 replicas running"},
		{"paused", web(paused, running), time.Hour,
			Warning, "the update of web is paused due to failure"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if fs := Services(snapshot(t, now.Add(-c.age), c.changes...), now); !has(fs, "services", c.level, c.says) {
				t.Errorf("%+v", fs)
			}
		})
	}
}

func TestServicesThatKeepFailing(t *testing.T) {
	task := func(state swarm.TaskState, ago time.Duration, err string) cluster.Task {
		var task cluster.Task
		task.ServiceID, task.Slot, task.DesiredState = "web", 1, swarm.TaskStateRunning
		task.Status = swarm.TaskStatus{State: state, Timestamp: now.Add(-ago), Err: err}
		if cluster.Terminal(state) {
			task.DesiredState = swarm.TaskStateShutdown
		}
		return task
	}
	crashed := task(swarm.TaskStateFailed, 10*time.Second, "task: non-zero exit (1)")
	cutOff := task(swarm.TaskStateFailed, 10*time.Second, "task: exit (255): "+cluster.EndedWithEngineText)
	unhealthy := task(swarm.TaskStateFailed, 20*time.Second, "unhealthy container")
	ended, longAgo := task(swarm.TaskStateComplete, time.Second, ""), task(swarm.TaskStateFailed, time.Hour, "exit")
	starting, running := task(swarm.TaskStateStarting, 0, ""), task(swarm.TaskStateRunning, 0, "")
	steady := task(swarm.TaskStateRunning, 40*time.Second, "")
	misdated := task(swarm.TaskStateFailed, -2400*time.Hour, "exit")
	successor := starting
	ofOldSpec, delayed := crashed, task(swarm.TaskStateReady, 0, "")
	ofOldSpec.SpecVersion.Index, delayed.StartAfter = 99, now.Add(4*time.Second)
	successor.Replaces, delayed.Replaces = "gone", "gone"
	unproven := successor
	unproven.Status.Err, unproven.Status.ContainerStatus = "not ready yet", &swarm.ContainerStatus{PID: 7}
	for _, c := range []struct {
		name  string
		tasks []cluster.Task
		age   time.Duration
		says  string // "": nothing is wrong
	}{
		{"between two crashes", []cluster.Task{crashed, crashed, delayed}, time.Second,
			"web: 0/1 replicas running; crash loop: task: non-zero exit (1)"},
		{"running for a moment", []cluster.Task{crashed, crashed, running}, time.Second, "crash loop"},
		{"running as long as before", []cluster.Task{crashed, crashed, steady}, time.Minute, "crash loop"},
		{"running much longer", []cluster.Task{crashed, crashed, steady}, 15 * time.Second, ""},
		{"a command that ends", []cluster.Task{ended, ended, running}, time.Second, "crash loop: exit code 0"},
		{"a worker that exits by design", []cluster.Task{ended, ended, running}, time.Minute, ""},
		{"no history", []cluster.Task{delayed}, time.Second, "0/1 replicas running; a task exited"},
		{"unhealthy again", []cluster.Task{unhealthy, starting}, time.Second, "0/1 replicas running; unhealthy"},
		{"not healthy yet", []cluster.Task{starting}, time.Minute, ""},
		{"never healthy", []cluster.Task{starting}, 6 * time.Minute, "has not become healthy"},
		{"a slow successor", []cluster.Task{successor}, time.Minute, "has not become healthy"},
		{"a successor that is not ready yet", []cluster.Task{unproven}, time.Minute, ""},
		{"a successor that is not ready for long", []cluster.Task{unproven}, 2 * time.Minute, "not ready yet"},
		{"no more attempts", []cluster.Task{longAgo}, time.Hour, "0/1 replicas running; exit"},
		{"two power cuts", []cluster.Task{cutOff, cutOff, running}, time.Second, ""},
		{"crashes in the future", []cluster.Task{misdated, misdated, running}, time.Hour, ""},
		{"never healthy, from the future", []cluster.Task{starting}, -2400 * time.Hour, "has not become healthy"},
		{"one crash", []cluster.Task{crashed, running}, time.Second, ""},
		{"crashes long ago", []cluster.Task{longAgo, longAgo, running}, time.Hour, ""},
		{"corrected", []cluster.Task{ofOldSpec, ofOldSpec, starting}, time.Second, ""},
	} {
		s := &cluster.Service{}
		s.ID, s.Spec.Name, s.Spec.Mode.Replicated = "web", "web", &swarm.ReplicatedService{Replicas: new(uint64(1))}
		changes := []cluster.Change{cluster.CreateOf(s)}
		for i, task := range c.tasks {
			task.ID = fmt.Sprint("task", i)
			changes = append(changes, cluster.CreateOf(&task))
		}
		level := Warning
		if c.says == "" {
			level = Ok
		} else if c.tasks[len(c.tasks)-1].Status.State != swarm.TaskStateRunning {
			level = Failure
		}
		if fs := Services(snapshot(t, now.Add(-c.age), changes...), now); !has(fs, "services", level, c.says) {
			t.Errorf("%s: %+v", c.name, fs)
		}
	}
}

func TestServicesThatHaveEnded(t *testing.T) {
	for _, c := range []struct {
		global bool
		state  swarm.TaskState
		level  Level
		says   string
	}{
		{false, swarm.TaskStateComplete, Ok, "is in its desired state"},
		{true, swarm.TaskStateComplete, Ok, "is in its desired state"},
		{false, swarm.TaskStateFailed, Warning,
			"1 replica no longer restarted: task failed; not restarted: restart condition"},
		{true, swarm.TaskStateFailed, Warning, "0/1 replicas running; 1 replica no longer restarted"},
	} {
		s, task, node := &cluster.Service{}, &cluster.Task{}, &cluster.Node{}
		s.ID, s.Spec.Name, node.ID = "migrate", "migrate", "node"
		s.Spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
		s.Spec.Mode.Global = &swarm.GlobalService{}
		if !c.global {
			s.Spec.Mode, task.Slot = swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}}, 1
		}
		task.ID, task.ServiceID, task.NodeID, task.Spec = "task", s.ID, node.ID, s.Spec.TaskTemplate
		task.DesiredState, task.Status.State = swarm.TaskStateShutdown, c.state
		snap := snapshot(t, now, cluster.CreateOf(s), cluster.CreateOf(task), cluster.CreateOf(node))
		if fs := Services(snap, now); !has(fs, "services", c.level, c.says) {
			t.Errorf("%+v: %+v", c, fs)
		}
	}
}

func TestFailedJobIsNoPausedUpdate(t *testing.T) {
	s := &cluster.Service{}
	s.ID, s.Spec.Name, s.Spec.Mode.ReplicatedJob, s.JobStatus = "job", "backup", &swarm.ReplicatedJob{}, &swarm.JobStatus{}
	s.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused, Message: "the job failed: 0 of 1 completed"}
	fs := Services(snapshot(t, now, cluster.CreateOf(s)), now)
	if !has(fs, "services", Warning, "backup: the job failed") || strings.Contains(fmt.Sprint(fs), "rollback") {
		t.Errorf("%+v", fs)
	}
}

func TestTheLogsExplainBadResponses(t *testing.T) {
	svc, state := &cluster.Service{}, cluster.NewState()
	svc.ID, svc.Spec.Name = "s", "web"
	svc.UpdateStatus = &swarm.UpdateStatus{
		State: swarm.UpdateStatePaused, Message: statuscode.ErrorRateExceeded.Text("all"),
	}
	state.Restore(svc)
	if found := Services(state.Snapshot(), time.Time{}); !strings.Contains(found[0].Cure, "service logs web") {
		t.Error(found)
	}
}

func TestTasksThatTheCountOfReplicasMisses(t *testing.T) {
	running := swarm.TaskStatus{State: swarm.TaskStateRunning}
	unplaced := swarm.TaskStatus{State: swarm.TaskStatePending, Err: statuscode.NoSuitableNode.Text()}
	failed := swarm.TaskStatus{State: swarm.TaskStateFailed, Err: "exit 3", Timestamp: now}
	complete := swarm.TaskStatus{State: swarm.TaskStateComplete, Timestamp: now}
	for _, c := range []struct {
		job   bool
		tasks []swarm.TaskStatus
		want  string
	}{
		{false, []swarm.TaskStatus{running, unplaced}, "s: a task is waiting: no suitable node"},
		{true, []swarm.TaskStatus{unplaced}, "s: a task is waiting: no suitable node"},
		{true, []swarm.TaskStatus{failed, failed, running}, "s: its tasks keep failing: exit 3"},
		{true, []swarm.TaskStatus{complete, complete, running}, "the only service is in its desired state"},
	} {
		s := &cluster.Service{}
		s.ID, s.Spec.Name, s.Spec.Mode.Replicated = "s", "s", &swarm.ReplicatedService{Replicas: new(uint64(1))}
		if c.job {
			s.Spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
		}
		changes := []cluster.Change{cluster.CreateOf(s)}
		for i, status := range c.tasks {
			changes = append(changes, cluster.CreateOf(&cluster.Task{Task: swarm.Task{
				ID: fmt.Sprint("t", i), ServiceID: "s", Slot: 1, DesiredState: swarm.TaskStateRunning, Status: status,
			}}))
		}
		if got := Services(snapshot(t, now, changes...), now)[0].Says; got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
