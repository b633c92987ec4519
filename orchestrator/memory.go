package orchestrator

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file has what the orchestrator adds to the scheduler's memory filter: it tries waiting tasks again, and lets an
// update go on that only its old replicas can make room for.

// turnTimeout is how long an update waits for the spare memory that a starting task of another service has. That task
// may hang, or wait for this very update.
const turnTimeout = time.Minute

// WaitsForMemory reports whether the last pass has left tasks pending that other measurements could let start.
func (p *Planner) WaitsForMemory() bool { return len(p.lackMemory) > 0 }

// retryForMemory makes the pass try the tasks again that wait for memory. No event says when there is room.
func (x *pass) retryForMemory() {
	for s := range x.lackMemory {
		x.tx.retryPending(s)
		x.tx.groupOf(s).lackedMemory = true
	}
	clear(x.lackMemory)
}

// fits reports whether t would get a node now. It books nothing.
func (pc *placer) fits(s *service, t *cluster.Task, v volumeplace.Destination) bool {
	pl, _, lack := pc.bookNode(s, t, v, "")
	if lack == "" {
		pc.tx.accounts.Unbook([]scheduler.Placement{pl})
	}
	return lack == ""
}

// lacksOnlyMemory reports whether t, which has found no node, would find one without the memory filter.
func (pc *placer) lacksOnlyMemory(s *service, t *cluster.Task, v volumeplace.Destination) bool {
	if pc.tx.snap.Memory().Need(t) == 0 {
		return false
	}
	defer pc.tx.accounts.IgnoreMemory()()
	return pc.fits(s, t, v)
}

// waitForMemory is keepPending for a task that lacks only memory, and reports whether it has written the status. The
// amounts in the explanation change with every sample, so they are written again only if isOutdated is set. The cause
// stays while the need is unmeasured: it tells a new leader that the service did not fit.
func (pc *placer) waitForMemory(s *service, t *cluster.Task, explanation string, isOutdated bool) bool {
	pc.lackMemory[s] = struct{}{}
	was, cause := statuscode.CauseOf(t), cluster.CauseNoMemory
	if pc.tx.snap.Memory().Need(t) == cluster.Unmeasured {
		cause, isOutdated = cluster.CauseUnmeasured, false
	} else {
		explanation += "; it starts once a node has room: add a node, or run fewer replicas"
	}
	if saysSo := was == cause || was == cluster.CauseNoMemory; saysSo && !isOutdated {
		return false
	}
	pc.keepPending(s, t, swarm.TaskStatePending, messagePending, explanation)
	pc.tx.setCause(t, cause)
	return true
}

// awaitsMeasurement reports whether t gets a node, or a lasting reason to wait, once a new leader has its samples.
func awaitsMeasurement(t *cluster.Task) bool { return statuscode.CauseOf(t) == cluster.CauseUnmeasured }

// formerNode returns the node on which t, which fits nowhere, may start all the same, "" if there is none. That is
// where its replica was last, unless the node has killed this version for lack of memory. The place is still the
// replica's if the other task has just ended or is stopping, or if its data is there. Otherwise it must nearly fit.
func (pc *placer) formerNode(s *service, t *cluster.Task, v volumeplace.Destination) string {
	need := pc.tx.snap.Memory().Need(t)
	if need == 0 || t.Replaces == "" {
		return ""
	}
	slot := pc.tx.plannedSlot(s, pc.tx.slotOf(s, t))
	i := slices.IndexFunc(slot, func(o *cluster.Task) bool { return o.NodeID != "" && o.ID != t.ID })
	if i < 0 || slot[i].Wanted() {
		return ""
	}
	old := slot[i]
	wasKilled := statuscode.CauseOf(old) == cluster.CauseNodeMemory
	if wasKilled && old.SpecVersion == t.SpecVersion {
		return ""
	}
	followsAtOnce := t.CreatedAt.IsZero() && t.Replaces == old.ID
	keepsPlace := !wasKilled && (followsAtOnce || v.Node == old.NodeID)
	mayReturn := keepsPlace || pc.tx.accounts.NearlyFits(need, old.NodeID)
	if !mayReturn || pc.fits(s, t, v) {
		return ""
	}
	return old.NodeID
}

// inPlaceOf calls book as if old had stopped, and leaves old out of the scheduler's accounts.
func (pc *placer) inPlaceOf(old *cluster.Task, book func()) {
	pc.tx.accounts.SetTask(old, nil)
	defer pc.tx.accounts.Vacate(old.NodeID)()
	book()
}

// mustStopFirst reports whether t, a start-first replacement, has no memory until old has stopped. That is true
// for one task at a time, so that the other replicas serve.
func (pc *placer) mustStopFirst(s *service, t, old *cluster.Task, v volumeplace.Destination) (must bool) {
	need := pc.tx.snap.Memory().Need(t)
	isFirstAttempt := t.Replaces == old.ID // no replica stops for a version that has failed already
	if need == 0 || need == cluster.Unmeasured || !isFirstAttempt || !pc.tx.outdated(s, old) || !old.Running() {
		return false
	}
	if pc.fits(s, t, v) || !pc.lacksOnlyMemory(s, t, v) || isReplacingReplica(pc.tx, s) {
		return false
	}
	pc.inPlaceOf(old, func() { must = pc.fits(s, t, v) })
	pc.tx.accounts.SetTask(nil, old)
	return must
}

// isReplacingReplica reports whether an old replica is stopping or its replacement is starting, in the service or in
// the start-first update of another, which is about to free memory.
func isReplacingReplica(tx *draft, own *service) bool {
	counts := func(s *service) bool { return s == own || s.obj != nil && s.startsFirst() }
	isNewReplacement := func(t *cluster.Task) bool {
		return t.Live() && t.Replaces != "" && counts(tx.services[t.ServiceID])
	}
	if slices.ContainsFunc(tx.created, isNewReplacement) {
		return true
	}
	for _, s := range tx.services {
		isOthersUpdate := counts(s) && s.updating()
		if s != own && !isOthersUpdate {
			continue
		}
		for t := range tx.snap.TasksOfService(s.id) {
			if t = tx.planned(t); t == nil || t.Running() || !tx.mayBeRunning(t) {
				continue
			}
			isAwaited := s == own || tx.now.Sub(t.CreatedAt) < turnTimeout
			if !t.Wanted() || isAwaited && s.replacing.Has(tx.slotOf(s, t)) {
				return true
			}
		}
	}
	return false
}

// stopFirst holds t back until the task that it replaces has stopped, and returns it. No node has seen t yet, so its
// desired state can still go back.
func (pc *placer) stopFirst(s *service, t *cluster.Task) *cluster.Task {
	if !t.CreatedAt.IsZero() {
		p := pc.tx.patchOf(t)
		t, p.whole = p.task, true
	}
	t.DesiredState = swarm.TaskStateReady
	pc.tx.record(Decision{
		Kind: Update, ServiceID: s.id, Tasks: []string{t.ID}, StopsFirst: true,
		Reason: "an old replica stops before its replacement starts, because no node has the memory for both",
	})
	return t
}
