package logs

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Subject selects the tasks whose logs are read: a task, a service, or the services of a stack.
type Subject struct {
	Kind cluster.Kind
	ID   string
	// Removed says that no such task exists. ID may then be the beginning of its id.
	Removed bool
	// Stack replaces Kind and ID. Services limits it to these names, with or without the stack's prefix.
	Stack    string
	Services []string
}

// includes reports whether the log of a task is part of the logs.
func (s Subject) includes(t *cluster.Task) bool {
	switch {
	case s.Kind != cluster.KindTask && isAttached(t):
		return false
	case s.Stack != "":
		return s.inStack(t.ServiceAnnotations)
	case s.Kind == cluster.KindService:
		return t.Owner() == s.ID
	}
	return t.ID == s.ID
}

func (s Subject) inStack(service swarm.Annotations) bool {
	return service.Labels[cluster.LabelStack] == s.Stack && (len(s.Services) == 0 ||
		slices.Contains(s.Services, service.Name) ||
		slices.Contains(s.Services, strings.TrimPrefix(service.Name, s.Stack+"_")))
}

// isSource reports whether an object may still add to the logs: a service of the subject, or its task until it ends.
func (s Subject) isSource(o cluster.Object) bool {
	switch o := o.(type) {
	case *cluster.Service:
		return o.ID == s.ID || s.Stack != "" && s.inStack(o.Spec.Annotations)
	case *cluster.Task:
		return o.ID == s.ID && !cluster.Terminal(o.Status.State)
	}
	return false
}

// Sources returns the ids of the objects that may still add to the logs.
func (s Subject) Sources(snap *cluster.Snapshot) map[string]bool {
	ids := map[string]bool{}
	if s.Stack != "" {
		for svc := range snap.Services() {
			if s.isSource(svc) {
				ids[svc.ID] = true
			}
		}
	} else if s.isSource(snap.Object(s.Kind, s.ID)) {
		ids[s.ID] = true
	}
	return ids
}

// tasks returns the tasks of the subject.
func (s Subject) tasks(snap *cluster.Snapshot) (tasks []*cluster.Task) {
	switch {
	case s.Stack != "":
		for id := range s.Sources(snap) {
			tasks = slices.AppendSeq(slices.AppendSeq(tasks, snap.TasksOfService(id)), snap.OneOffs(id))
		}
	case s.Kind == cluster.KindService:
		tasks = slices.AppendSeq(slices.Collect(snap.TasksOfService(s.ID)), snap.OneOffs(s.ID))
	case snap.Task(s.ID) != nil:
		return []*cluster.Task{snap.Task(s.ID)}
	}
	return slices.DeleteFunc(tasks, isAttached)
}

// isAttached reports whether a task's output goes only to its 'service run', so that it has no log.
func isAttached(t *cluster.Task) bool { return t.OneOff != nil && !t.OneOff.Detached }

// hasReached reports whether a task is on a node and has come as far as a state.
func hasReached(t *cluster.Task, state swarm.TaskState) bool {
	return t.NodeID != "" && !cluster.Before(t.Status.State, state)
}

// Count returns how many logs a query reads.
func Count(snap *cluster.Snapshot, q Query, subject Subject) int {
	n := len(retainingNodes(snap, q, subject))
	for _, t := range subject.tasks(snap) {
		if hasReached(t, swarm.TaskStateAssigned) {
			n++
		}
	}
	return n
}
