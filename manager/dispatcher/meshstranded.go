package dispatcher

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// strandedTasks has the tasks that ran when their node went down, by service id and task id. The routing table keeps
// those that are expected to continue when the node returns (orchestrator.Kept), because the machine may still serve
// them. That also depends on the task's service, slot, node and volumes, so their changes must re-evaluate it.
type strandedTasks map[string]map[string]*cluster.Task

// read adds or removes a task.
func (all strandedTasks) read(snap *cluster.Snapshot, serviceID, id string) {
	if t := snap.Task(id); t != nil && t.Status.State == swarm.TaskStateRunning {
		if n := snap.Node(t.NodeID); n != nil && n.Status.State == swarm.NodeStateDown {
			if all[serviceID] == nil {
				all[serviceID] = map[string]*cluster.Task{}
			}
			all[serviceID][id] = t
			return
		}
	}
	if delete(all[serviceID], id); len(all[serviceID]) == 0 {
		delete(all, serviceID)
	}
}

// hasAssignedReplacement reports whether another node has the next task of a numbered slot.
func hasAssignedReplacement(snap *cluster.Snapshot, t *cluster.Task) bool {
	if t.SlotName() == t.NodeID {
		return false
	}
	for o := range snap.TasksOfSlot(t.ServiceID, t.Slot) {
		if o.Wanted() && o.Live() && o.NodeID != t.NodeID {
			return true
		}
	}
	return false
}

// affectedBy returns the stranded tasks for which an event may change the result of orchestrator.Kept.
func (all strandedTasks) affectedBy(ev cluster.Event) (affected []*cluster.Task) {
	add := func(tasks map[string]*cluster.Task, matches func(*cluster.Task) bool) {
		for _, t := range tasks {
			if matches(t) {
				affected = append(affected, t)
			}
		}
	}
	changed := ev.New
	if changed == nil {
		changed = ev.Old
	}
	switch o := changed.(type) {
	case *cluster.Task:
		add(all[o.ServiceID], func(t *cluster.Task) bool {
			return t.SlotName() == o.SlotName()
		})
	case *cluster.Service:
		add(all[o.ID], func(*cluster.Task) bool { return true })
	case *cluster.Node:
		for _, tasks := range all {
			add(tasks, func(t *cluster.Task) bool { return t.NodeID == o.ID })
		}
	case *cluster.Volume:
		for _, tasks := range all {
			add(tasks, func(t *cluster.Task) bool { return len(t.Spec.ContainerSpec.Mounts) > 0 })
		}
	}
	return affected
}
