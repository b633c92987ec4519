package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file creates tasks. A new task is queued in its service's taskGroup, and scheduled later in the same pass.

// newTask creates a task of the service's present spec for a slot. The placer assigns it to a node. All tasks of
// one spec version share the spec, the annotations, the endpoint and the credentials.
func (tx *draft) newTask(s *service, num int) *cluster.Task {
	t := new(cluster.Task)
	t.ID = tx.nextID()
	t.ServiceID = s.id
	version := s.obj.ForSlot(num) // the service itself, unless it has a canary
	t.Spec = version.Spec.TaskTemplate
	t.SpecVersion = version.SpecVersion
	t.ServiceAnnotations = version.Spec.Annotations
	t.RegistryAuth = version.RegistryAuth
	if s.unallocated == "" {
		t.Endpoint = tx.endpoint(s)
	}
	t.DesiredState = s.mode.goal()
	if s.mode.job() {
		t.JobIteration = &swarm.Version{Index: iteration(s.obj)}
	}
	t.Status = swarm.TaskStatus{Timestamp: tx.now, State: swarm.TaskStateNew, Message: "created"}
	if s.mode.perNode() {
		t.NodeID = tx.byNumber[num].id
	} else {
		t.Slot, t.Numbered = num, s.mode == replicatedJob
	}
	if t.HostData = s.hostData; version != s.obj {
		t.HostData = hostdata.Of(&version.Spec)
	}
	mayHaveData := s.inStack() || volumeplace.HasVolumes(t)
	if !s.mode.perNode() && mayHaveData {
		volumeplace.Inherit(tx.snap, version, t, tx.tasksOf(s, num, nil))
		tx.assumeVolumes(t, t.Labels[cluster.LabelVolumeNode], false)
		t.Labels = labelsWithHostname(tx, s, t)
	}
	tx.created = append(tx.created, t)
	tx.changes++
	g := tx.groupOf(s)
	g.tasks = append(g.tasks, t)
	return t
}

// expectTasks makes room for n new tasks of a service.
func (tx *draft) expectTasks(s *service, n int) {
	tx.created = slices.Grow(tx.created, n)
	g := tx.groupOf(s)
	g.tasks = slices.Grow(g.tasks, n)
}

// substitute creates a task that is equal to old, which has not started, but has no node and no addresses yet.
func substitute(tx *draft, sl *slot, old *cluster.Task) *cluster.Task {
	t := tx.newTask(sl.service, sl.num)
	t.Replaces, t.DesiredState, t.StartAfter, t.Labels = old.Replaces, old.DesiredState, old.StartAfter, old.Labels
	t.DataID = old.DataID
	if keepsSpecOf(tx, sl.service, old) {
		copySpec(t, old)
	}
	t.Attempts, t.AttemptsSince, t.Retry = old.Attempts, old.AttemptsSince, old.Retry
	return t
}

// idBatchFrom is the number of new tasks in a pass from which on their ids are drawn in batches.
const idBatchFrom = 1000

// nextID returns the id of a new task. If a pass creates many tasks, their ids are drawn in batches and returned nearly
// in order. Tasks that are close in the transaction are then close in the store's trees, and the transaction copies
// fewer leaves of these trees.
func (tx *draft) nextID() string {
	if len(tx.idBatch) == 0 {
		n := len(tx.created)
		if n < idBatchFrom {
			return tx.ids.Next()
		}
		tx.idBatch = make([]string, n)
		for i := range tx.idBatch {
			tx.idBatch[i] = tx.ids.Next()
		}
		tx.idBatch = cluster.Gather(tx.idBatch)
	}
	id := tx.idBatch[0]
	tx.idBatch = tx.idBatch[1:]
	return id
}

// taskGroup has the tasks of one service that the pass has to schedule.
type taskGroup struct {
	// tasks were created in this pass.
	tasks []*cluster.Task
	// retry is set when the pending tasks are to be scheduled too.
	retry bool
	// lackedMemory is set if the last pass has left some of them waiting for memory.
	lackedMemory bool
}

// groupOf returns the service's group and creates it if needed.
func (tx *draft) groupOf(s *service) *taskGroup {
	g := tx.groups[s]
	if g == nil {
		g = &taskGroup{}
		tx.groups[s] = g
	}
	return g
}

// retryPending makes this pass try again to schedule the service's pending tasks.
func (tx *draft) retryPending(s *service) { tx.groupOf(s).retry = true }

// dropCreated takes back the tasks that the pass has created in a slot.
func (tx *draft) dropCreated(s *service, num int) {
	inSlot := func(t *cluster.Task) bool { return t.ServiceID == s.id && t.Slot == num }
	if g := tx.groups[s]; g != nil && slices.ContainsFunc(g.tasks, inSlot) {
		g.tasks = slices.DeleteFunc(g.tasks, inSlot)
		tx.created = slices.DeleteFunc(tx.created, inSlot)
	}
}
