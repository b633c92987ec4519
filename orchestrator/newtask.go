package orchestrator

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// newTask creates a task of the service's present spec for a slot. The step schedule assigns it to a node. All tasks of
// one spec version share the spec, the annotations, the endpoint and the credentials.
func (x *pass) newTask(s *service, num int) *cluster.Task {
	t := new(cluster.Task)
	t.ID = x.nextID()
	t.ServiceID = s.id
	t.Spec = s.obj.Spec.TaskTemplate
	t.SpecVersion = s.obj.SpecVersion
	t.ServiceAnnotations = s.obj.Spec.Annotations
	t.RegistryAuth = s.obj.RegistryAuth
	if s.unallocated == "" {
		t.Endpoint = x.endpoint(s)
	}
	t.DesiredState = s.mode.goal()
	if s.mode.job() {
		t.JobIteration = &swarm.Version{Index: iteration(s.obj)}
	}
	t.Status = swarm.TaskStatus{Timestamp: x.now, State: swarm.TaskStateNew, Message: "created"}
	if s.mode.perNode() {
		t.NodeID = x.byNumber[num].id
	} else {
		t.Slot, t.Numbered = num, s.mode == replicatedJob
	}
	if !s.mode.perNode() && localVolume(t.Spec.ContainerSpec) != "" {
		t.Labels = volumeplace.Labels(x.snap, s.obj, t, x.tasksOf(s, num, nil))
		x.assumeVolumes(t, t.Labels[cluster.LabelVolumeNode], false)
	}
	x.created = append(x.created, t)
	x.changes++
	g := x.groupOf(s)
	g.tasks = append(g.tasks, t)
	return t
}

// idBatchFrom is the number of new tasks in a pass from which on their ids are drawn in batches.
const idBatchFrom = 1000

// nextID returns the id of a new task. If a pass creates many tasks, their ids are drawn in batches and returned nearly
// in order. Tasks that are close in the transaction are then close in the store's trees, and the transaction copies
// fewer leaves of these trees.
func (x *pass) nextID() string {
	if len(x.idBatch) == 0 {
		n := len(x.created)
		if n < idBatchFrom {
			return x.ids.Next()
		}
		x.idBatch = make([]string, n)
		for i := range x.idBatch {
			x.idBatch[i] = x.ids.Next()
		}
		x.idBatch = cluster.Gather(x.idBatch)
	}
	id := x.idBatch[0]
	x.idBatch = x.idBatch[1:]
	return id
}
