package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file has what the orchestrator adds to the scheduler's memory filter: it tries waiting tasks again, and lets an
// update go on that only its old replicas can make room for.

// WaitsForMemory reports whether the last pass has left tasks pending that other measurements could let start.
func (p *Planner) WaitsForMemory() bool { return len(p.lackMemory) > 0 }

// retryForMemory makes the pass try the tasks again that wait for memory. No event says when there is room.
func (x *pass) retryForMemory() {
	for s := range x.lackMemory {
		x.tx.retryPending(s)
	}
	clear(x.lackMemory)
}

func lacksMemory(explanation string) bool {
	return statuscode.First(explanation, statuscode.NoMemory, statuscode.MemoryUnmeasured) != nil
}

// saysNoMoreAboutMemory reports whether a task's status need not be written for a new explanation. Its amounts change
// with every sample, and the old text tells a new leader that the service did not fit.
func saysNoMoreAboutMemory(old, explanation string) bool {
	was, _, waited := statuscode.MemoryNeed.Cut(old)
	is, _, _ := statuscode.MemoryNeed.Cut(explanation)
	return waited && (is == was || statuscode.MemoryUnmeasured.In(explanation))
}

// inPlaceOf calls book as if old had stopped, and leaves old out of the scheduler's accounts.
func (pc *placer) inPlaceOf(old *cluster.Task, book func()) {
	pc.tx.accounts.SetTask(old, nil)
	defer pc.tx.accounts.Vacate(old.NodeID)()
	book()
}

// mustStopFirst reports whether t, a start-first replacement, has no memory until old has stopped. Of the batch of
// tasks that are being scheduled, that is true for one at a time, so that the other replicas serve.
func (pc *placer) mustStopFirst(
	s *service, t, old *cluster.Task, v volumeplace.Destination, batch []*cluster.Task,
) bool {
	if pc.tx.snap.Memory() == nil || !pc.tx.outdated(s, old) || !old.Running() {
		return false
	}
	var lack string
	try := func() {
		var pl scheduler.Placement
		if pl, _, lack = pc.bookNode(s, t, v, ""); lack == "" {
			pc.tx.accounts.Unbook([]scheduler.Placement{pl})
		}
	}
	if try(); !statuscode.NoMemory.In(lack) || isReplacingReplica(pc.tx, s, batch) {
		return false
	}
	pc.inPlaceOf(old, try)
	pc.tx.accounts.SetTask(nil, old)
	return lack == ""
}

// isReplacingReplica reports whether a replica of the service is stopping, or a replacement with a node is starting.
func isReplacingReplica(tx *draft, s *service, batch []*cluster.Task) bool {
	if slices.ContainsFunc(batch, func(t *cluster.Task) bool { return tx.planned(t).Live() }) {
		return true
	}
	for t := range tx.snap.TasksOfService(s.id) {
		if t = tx.planned(t); t == nil || t.Running() || !tx.mayBeRunning(t) {
			continue
		}
		if !t.Wanted() || s.replacing.Has(tx.slotOf(s, t)) {
			return true
		}
	}
	return false
}

// StopsFirst reports whether the decision makes a replica of a start-first update stop first, for lack of memory.
func (d Decision) StopsFirst() bool { return d.Kind == Update && statuscode.StopsFirst.In(d.Reason) }

// stopFirst holds t back until the task that it replaces has stopped, and returns it. No node has seen t yet, so its
// desired state can still go back.
func (pc *placer) stopFirst(s *service, t *cluster.Task) *cluster.Task {
	if !t.CreatedAt.IsZero() {
		p := pc.tx.patchOf(t)
		t, p.whole = p.task, true
	}
	t.DesiredState = swarm.TaskStateReady
	pc.tx.recordFor(Update, s, t.ID, statuscode.StopsFirst.Text())
	return t
}
