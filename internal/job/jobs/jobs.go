// Package jobs computes the progress of batch jobs. A job is a service whose tasks run to completion: a number of times
// (replicated job), or once on each node (global job).
package jobs

import (
	"reflect"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// Is reports whether a service of this mode is a job.
func Is(m swarm.ServiceMode) bool { return m.ReplicatedJob != nil || m.GlobalJob != nil }

// StartRun starts the first or the next run of a job. Every update of a job starts a new run, whatever the update
// changes (swarm-semantics, 1.7). The iteration number tells the tasks of different runs apart. Other services stay as
// they are. A job with a schedule waits for its time: its run has no LastExecution yet.
func StartRun(svc *cluster.Service) {
	if !Is(svc.Spec.Mode) {
		return
	}
	run := swarm.JobStatus{LastExecution: time.Now().UTC()}
	if svc.Spec.Labels[cluster.LabelSchedule] != "" {
		run.LastExecution = time.Time{}
	}
	if svc.JobStatus != nil {
		run.JobIteration.Index = svc.JobStatus.JobIteration.Index + 1
	}
	svc.JobStatus = &run
}

// AfterUpdate is StartRun for an update of old. A job with a schedule runs at once only if the update is forced, so
// that a deployment does not start it.
func AfterUpdate(svc, old *cluster.Service) {
	was, is := &old.Spec, &svc.Spec
	switch {
	case !Is(is.Mode) || is.Labels[cluster.LabelSchedule] == "":
		StartRun(svc)
	case is.TaskTemplate.ForceUpdate > was.TaskTemplate.ForceUpdate:
		StartRun(svc)
		svc.JobStatus.LastExecution = time.Now().UTC()
	case !reflect.DeepEqual(is.Mode, was.Mode),
		is.Mode.GlobalJob != nil && !reflect.DeepEqual(is.TaskTemplate.Placement, was.TaskTemplate.Placement):
		StartRun(svc) // ends the last run, which would otherwise get further tasks now
	}
}

// InCurrentRun reports whether the task belongs to the job's current run.
func InCurrentRun(svc *cluster.Service, t *cluster.Task) bool {
	return t.JobIteration != nil && svc.JobStatus != nil && t.JobIteration.Index == svc.JobStatus.JobIteration.Index
}

// Slot is the state of one slot of a replicated job, or of one node of a global job, in the current run.
type Slot struct {
	// Completed is set once a task of the slot has completed.
	Completed bool
	// Active is the task that works on the slot; nil if no task does.
	Active *cluster.Task
	// Newest is the slot's latest task.
	Newest *cluster.Task
	tasks  []*cluster.Task
}

// Failed reports whether the slot has not completed and is not tried again.
func (s *Slot) Failed() bool {
	return !s.Completed && s.Active == nil && !orchestrator.MayRunAgain(s.Newest, s.tasks)
}

// Slots returns the slots that have or had a task in the current run, in the order of their tasks.
func Slots(snap *cluster.Snapshot, svc *cluster.Service) []*Slot {
	type key struct {
		slot int
		node string
	}
	var slots []*Slot
	byKey := map[key]*Slot{}
	for t := range snap.TasksOfService(svc.ID) {
		if !InCurrentRun(svc, t) {
			continue
		}
		k := key{slot: t.Slot}
		if svc.Spec.Mode.GlobalJob != nil {
			k.node = t.NodeID
		}
		s := byKey[k]
		if s == nil {
			s = &Slot{}
			byKey[k] = s
			slots = append(slots, s)
		}
		s.tasks = append(s.tasks, t)
		if s.Newest == nil || wallclock.CompareTasks(&t.Task, &s.Newest.Task) > 0 {
			s.Newest = t
		}
		switch {
		case t.Status.State == swarm.TaskStateComplete:
			s.Completed = true
		case t.Wanted():
			s.Active = t
		}
	}
	return slots
}

// Status returns the counts that "service ls" shows of a job. Each slot counts as completed once, although two tasks
// may have completed the same slot: one on a node that was taken for lost, and its replacement. A node on which a
// global job has failed still counts as desired, so that the list does not show the job as complete.
func Status(snap *cluster.Snapshot, svc *cluster.Service) *swarm.ServiceStatus {
	st := &swarm.ServiceStatus{}
	for _, s := range Slots(snap, svc) {
		switch {
		case s.Completed:
			st.CompletedTasks++
		case s.Failed():
			st.DesiredTasks++
		case s.Active != nil && !snap.Node(s.Active.NodeID).Failed():
			st.DesiredTasks++
			if s.Active.Running() {
				st.RunningTasks++
			}
		}
	}
	if m := svc.Spec.Mode.ReplicatedJob; m != nil {
		st.DesiredTasks = *m.MaxConcurrent
	}
	return st
}
