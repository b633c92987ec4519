// Package explain implements "service explain": why tasks were placed on their nodes or are pending, and where the next
// replica would go.
package explain

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// Task is the response of GET /miniswarm/tasks/{id}/explain.
type Task struct {
	Task swarm.Task
	// Service is the name of the task's service.
	Service string
	// Recorded are the decisions that created and scheduled the task, oldest first. The leader remembers a limited
	// number of decisions, and none of an earlier leader.
	Recorded []orchestrator.Decision
	// Now is what the scheduler would decide at present, with the result of every filter for every node. The task
	// itself is not counted.
	Now scheduler.Decision
	// Text says all of this in words.
	Text string
}

// Service is the response of GET /miniswarm/services/{id}/explain.
type Service struct {
	Service swarm.Service
	// Tasks are the service's current tasks, by slot.
	Tasks []Task
	// Omitted counts the current tasks beyond the limit.
	Omitted int
	// Unevenness has some lines if the strategy even would have placed the newest tasks better.
	Unevenness string `json:",omitempty"`
	// Next is where one more replica would go. It is nil for global services and for jobs.
	Next *scheduler.Decision `json:",omitempty"`
	// Without are the nodes that cannot run a task of a global service or global job.
	Without []NodeLack `json:",omitempty"`
	// Verdict is the diagnosis of the service's bottleneck. Autoscale is the state of its autoscaler, and Scalings has
	// its last changes. Only a leader knows the first two, so an Explainer leaves these fields to its caller.
	Verdict   usage.Verdict     `json:",omitzero"`
	Autoscale string            `json:",omitempty"`
	Scalings  []cluster.Scaling `json:",omitempty"`
	// Text says all of this in words. With ?compact=1 it has about one line for each task.
	Text string
}

// NodeLack is a node and the reason why it cannot run a task.
type NodeLack struct{ ID, Hostname, Lacks string }

const (
	// DefaultTasks is how many tasks of a service are explained by default.
	DefaultTasks = 20
	// MaxTasks is how many tasks of a service are explained at most: each comes with a table of all nodes.
	MaxTasks = 100
)

// Explainer explains the tasks of one snapshot.
type Explainer struct {
	snap      *cluster.Snapshot
	decisions func(taskID string) []orchestrator.Decision
	accounts  *scheduler.Accounts
	now       time.Time
	current   map[string]int // from an Index; nil without one
}

// New returns an Explainer. It reads all nodes and tasks of the cluster, which takes much longer than to explain a
// task: use one Explainer for all tasks of a request. decisions returns the recorded decisions about a task, oldest
// first.
func New(snap *cluster.Snapshot, decisions func(taskID string) []orchestrator.Decision, now time.Time) *Explainer {
	return &Explainer{snap: snap, decisions: decisions, accounts: scheduler.FromSnapshot(snap), now: now}
}

// Task explains one task.
func (e *Explainer) Task(t *cluster.Task) Task {
	out := Task{
		Task:     objects.ClientTask(t),
		Service:  t.ServiceAnnotations.Name,
		Recorded: e.decisions(t.ID),
		Now:      e.accounts.Explain(t, e.now),
	}
	if out.Recorded == nil {
		out.Recorded = []orchestrator.Decision{} // a list in JSON
	}
	out.Text = e.taskText(t, &out)
	return out
}

// Service explains at most limit tasks of a service, and where its next replica would go.
func (e *Explainer) Service(svc *cluster.Service, limit int, compact bool) Service {
	return e.service(svc, limit, compact, e.Task)
}

// Summary returns the compact text of Service. It leaves out the tables of nodes that the text does not need.
func (e *Explainer) Summary(svc *cluster.Service, limit int) string {
	waiting := map[swarm.Version]scheduler.Decision{}
	return e.service(svc, limit, true, func(t *cluster.Task) Task {
		if _, known := waiting[t.SpecVersion]; t.NodeID == "" && !known {
			waiting[t.SpecVersion] = e.accounts.Explain(t, e.now)
		}
		return Task{
			Task: t.Task, Service: t.ServiceAnnotations.Name, Recorded: e.decisions(t.ID), Now: waiting[t.SpecVersion],
		}
	}).Text
}

func (e *Explainer) service(svc *cluster.Service, limit int, compact bool, explain func(*cluster.Task) Task) Service {
	out := Service{Service: objects.ClientService(svc), Tasks: []Task{}}
	var newest *cluster.Task
	see := func(t *cluster.Task) {
		if isCurrent(t) && (newest == nil || !t.CreatedAt.Before(newest.CreatedAt)) {
			newest = t
		}
	}
	for t := range e.snap.TasksOfService(svc.ID) {
		if e.current != nil && out.Omitted > 0 {
			out.Omitted = max(e.current[svc.ID]-len(out.Tasks), 1)
			for t := range e.snap.TasksOfSlot(svc.ID, e.current[svc.ID]) { // scaling up fills the last slots
				see(t)
			}
			break
		}
		switch see(t); {
		case !isCurrent(t):
		case len(out.Tasks) == min(limit, MaxTasks):
			out.Omitted++
		default:
			out.Tasks = append(out.Tasks, explain(t))
		}
	}
	switch m := svc.Spec.Mode; {
	case m.Replicated != nil:
		next := e.accounts.Explain(e.nextReplica(svc), e.now)
		next.TaskID = ""
		out.Next = &next
		if newest != nil {
			out.Unevenness = e.unevenness(svc, e.decisions(newest.ID), &next)
		}
	case m.Global != nil, m.GlobalJob != nil:
		out.Without = e.unsuitableNodes(svc)
	}
	if compact {
		out.Text = e.compactText(svc, &out)
	} else {
		out.Text = e.fullText(svc, &out)
	}
	return out
}

// isCurrent reports whether a task is explained with its service. A failed task is, until its replacement exists:
// between two attempts the service may have no other task.
func isCurrent(t *cluster.Task) bool {
	return t.Wanted() && (!cluster.Terminal(t.Status.State) || hasFailed(t))
}

func hasFailed(t *cluster.Task) bool {
	return t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
}

// unsuitableNodes returns the nodes that have no task of a global service, with the reasons.
func (e *Explainer) unsuitableNodes(svc *cluster.Service) (out []NodeLack) {
	hasTask := make(map[string]bool)
	for t := range e.snap.TasksOfService(svc.ID) {
		hasTask[t.NodeID] = hasTask[t.NodeID] || t.Wanted()
	}
	d := e.accounts.Explain(e.nextReplica(svc), e.now)
	for i := range d.Table {
		if row := &d.Table[i]; !row.Fits && !hasTask[row.NodeID] {
			out = append(out, NodeLack{row.NodeID, row.Hostname, row.Lacks()})
		}
	}
	return out
}

// nextReplica returns the task that one more replica of a service would have. It is in the first free slot.
func (e *Explainer) nextReplica(svc *cluster.Service) *cluster.Task {
	slot := 1
	for t := range e.snap.TasksOfService(svc.ID) { // in the order of their slots
		if e.current != nil {
			break // a summary does not depend on the slot
		}
		if t.Wanted() && t.Slot == slot {
			slot++
		}
	}
	svc = svc.ForSlot(slot)
	t := &cluster.Task{SpecVersion: svc.SpecVersion, ServiceAnnotations: svc.Spec.Annotations, Endpoint: &svc.Endpoint}
	t.ServiceID, t.Slot, t.Spec = svc.ID, slot, svc.Spec.TaskTemplate
	t.Status.State, t.DesiredState = swarm.TaskStatePending, swarm.TaskStateRunning
	return t
}
