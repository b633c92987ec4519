package checkup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/node/doctor"
)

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
	ofOldSpec, delayed := crashed, task(swarm.TaskStateReady, 0, "")
	ofOldSpec.SpecVersion.Index, delayed.StartAfter = 99, now.Add(4*time.Second)
	for _, c := range []struct {
		name  string
		tasks []cluster.Task
		age   time.Duration
		says  string // "": nothing is wrong
	}{
		{"between two crashes", []cluster.Task{crashed, crashed, delayed}, time.Second,
			"web: 0 of 1 tasks run; its tasks keep ending: task: non-zero exit (1)"},
		{"running for a moment", []cluster.Task{crashed, crashed, running}, time.Second, "keep ending"},
		{"a command that ends", []cluster.Task{ended, ended, running}, time.Second, "keep ending: exit code 0"},
		{"no history", []cluster.Task{delayed}, time.Second, "0 of 1 tasks run; a task has ended"},
		{"unhealthy again", []cluster.Task{unhealthy, starting}, time.Second, "0 of 1 tasks run; unhealthy"},
		{"never healthy", []cluster.Task{starting}, time.Minute, "has not become healthy"},
		{"no more attempts", []cluster.Task{longAgo}, time.Hour, "0 of 1 tasks run; exit"},
		{"two power cuts", []cluster.Task{cutOff, cutOff, running}, time.Second, ""},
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
		level := doctor.Warning
		if c.says == "" {
			level = doctor.Ok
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
		level  doctor.Level
		says   string
	}{
		{false, swarm.TaskStateComplete, doctor.Ok, "runs as declared"},
		{true, swarm.TaskStateComplete, doctor.Ok, "runs as declared"},
		{false, swarm.TaskStateFailed, doctor.Warning, "1 replica given up: task failed; not restarted: restart condition"},
		{true, swarm.TaskStateFailed, doctor.Warning, "0 of 1 tasks run; 1 replica given up"},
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
	if !has(fs, "services", doctor.Warning, "backup: the job failed") || strings.Contains(fmt.Sprint(fs), "rollback") {
		t.Errorf("%+v", fs)
	}
}
