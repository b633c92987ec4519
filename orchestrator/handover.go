package orchestrator

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
	"github.com/miniswarm/miniswarm/orchestrator/internal/alloc"
)

// This file implements the update order, start-first or stop-first: when an old task stops for its replacement.

// handover names the two wanted tasks of a slot while one replaces the other. With start-first, the old task stops when
// the next one runs. With stop-first, it stops when the next one is READY: that task has a node, its image and a
// container, so no replica stops for one that cannot be created.
type handover struct{ old, next string }

// drainTimeout is how long a task on a drained node waits for its replacement to run.
const drainTimeout = 5 * time.Minute

// startsFirst reports whether the service starts a new task before it stops the old one.
func (s *service) startsFirst() bool { return updateConfig(s).Order == swarm.UpdateOrderStartFirst }

// holdBack makes a new task wait until old has stopped.
func holdBack(t, old *cluster.Task) { t.Replaces, t.DesiredState = old.ID, swarm.TaskStateReady }

// waitsFor reports whether next is held back until old has stopped.
func waitsFor(next, old *cluster.Task) bool {
	return next.DesiredState == swarm.TaskStateReady && next.Replaces == old.ID
}

// successor returns the wanted task that stays in the slot, nil if all wanted tasks are outdated.
func successor(tx *draft, sl *slot) (next *cluster.Task) {
	current := func(t *cluster.Task) bool { return t.Wanted() && !tx.outdated(sl.service, t) }
	for _, t := range sl.tasks {
		replaces := func(o *cluster.Task) bool { return o.Replaces == t.ID && current(o) }
		if !current(t) || slices.ContainsFunc(sl.tasks, replaces) {
			continue
		}
		// The task closest to RUNNING stays. Of several, the oldest stays.
		if next == nil || !cluster.Before(t.Status.State, next.Status.State) {
			next = t
		}
	}
	return next
}

// stopReplaced stops the tasks of a slot whose successor has come far enough.
func stopReplaced(tx *draft, sl *slot) {
	if len(sl.tasks) < 2 {
		return
	}
	next := successor(tx, sl)
	if next == nil {
		stopSuperseded(tx, sl)
		return
	}
	for i, old := range sl.tasks {
		if old == next || !old.Wanted() {
			continue
		}
		outdated := tx.outdated(sl.service, old)
		switch takesOver := takesOver(tx, sl, next, old); {
		case outdated && old.Running() && next.Running() && errorrate.Failed(sl.obj):
			stopTask(tx, sl, slices.Index(sl.tasks, next), Update,
				"its version has exceeded the error rate limit, so the old task keeps running")
			return
		case takesOver && outdated && old.Running() && extrasKeepsOld(tx, sl):
		case takesOver && outdated && stopCausesDowntime(old, next):
			sl.leaving = old // that depends on the other slots too, see stopDue
		case takesOver, !outdated && next.Replaces != old.ID:
			why := "replaced by an updated task"
			if !outdated {
				why = "replaced by a task on another node"
			}
			stopTask(tx, sl, i, Update, why)
		case isObsoleteReplacement(sl, next, old, outdated):
			stopTask(tx, sl, slices.Index(sl.tasks, next), Update,
				"this replacement found no node and was withdrawn; the old task keeps running, "+
					"and gets another replacement if it still needs one")
			return
		}
	}
}

// stopCausesDowntime reports whether stopping old takes the slot down, because next does not run yet.
func stopCausesDowntime(old, next *cluster.Task) bool { return old.Running() && !next.Running() }

// isObsoleteReplacement reports whether next has found no node, and is no longer the right way to replace old.
func isObsoleteReplacement(sl *slot, next, old *cluster.Task, oldIsOutdated bool) bool {
	if !unassigned(next) || awaitsMeasurement(next) {
		return false
	}
	if next.CreatedAt.IsZero() {
		return false // created in this pass, so the scheduler has yet to try it
	}
	if !oldIsOutdated {
		return true // the reason for the replacement is gone
	}
	// The order has changed to stop-first. A task that is to run cannot be held back again, so the update creates
	// another one.
	return !sl.startsFirst() && !waitsFor(next, old)
}

// stopSuperseded stops a replacement that was still held back when the service changed again. It will never run, and a
// slot that is down may need its address.
func stopSuperseded(tx *draft, sl *slot) {
	for i, t := range sl.tasks {
		if waitsForRunning(t, tx.task(t.Replaces)) && sl.diffOf(t).different {
			stopTask(tx, sl, i, Update, "the service was changed again before this task had started")
		}
	}
}

// waitsForRunning reports whether next is held back for old, which runs and was not told to stop. old may be nil.
func waitsForRunning(next, old *cluster.Task) bool {
	return old != nil && old.Running() && waitsFor(next, old)
}

// stopDue stops the running tasks whose stop-first replacements are ready, unless they must wait for retries or
// as many slots are down as the parallelism allows. A replacement of an earlier update may be ready at any time.
func stopDue(tx *draft, s *service, open openRetries, parallelism uint64) {
	if s.dueToStop.Len() == 0 {
		return
	}
	down := uint64(s.idle.Len())
	for num := range s.replacing.All() {
		if _, serves := s.handovers[num]; !serves {
			down++
		}
	}
	nums := slices.Collect(s.dueToStop.All())
	tx.sortSlots(s, nums)
	for _, num := range nums {
		if open.protect(s, num) || s.retries[num].due {
			continue
		}
		if parallelism > 0 && down >= parallelism { // 0 means no limit
			continue
		}
		down++
		h := s.handovers[num]
		tx.shutdown(tx.task(h.old))
		tx.recordFor(Update, s, h.old, "replaced by an updated task")
		delete(s.handovers, num)
		s.dueToStop.Put(num, false)
		s.dirty[num] = struct{}{}
	}
}

// takesOver reports whether next has come far enough for old to stop.
func takesOver(tx *draft, sl *slot, next, old *cluster.Task) bool {
	switch {
	case next.Status.State == swarm.TaskStateRunning:
		if old.Running() && tx.outdated(sl.service, old) && triesAgain(tx, next) {
			// A task in a crash loop may run for a moment.
			if proven := tx.clampTime(statusTime(next)).Add(updateConfig(sl.service).Monitor); tx.now.Before(proven) {
				sl.wakeAt(proven)
				return false
			}
		}
		return true
	case startsBeside(sl, next, old):
		return false
	case old.Status.State != swarm.TaskStateRunning:
		return true
	case paused(sl.obj), tx.now.Before(tx.startTime(next)):
		return false
	}
	return hasImage(next) || lacksAddressOf(next, old)
}

// startsBeside reports whether next must run before old stops.
func startsBeside(sl *slot, next, old *cluster.Task) bool {
	return sl.startsFirst() && !waitsFor(next, old)
}

// lacksAddressOf reports whether next waits for an address of a full network on which old has one.
func lacksAddressOf(next, old *cluster.Task) bool {
	full := statuscode.NetworkFull.Object(next.Status.Err)
	return full != "" && slices.ContainsFunc(old.NetworksAttachments, func(a swarm.NetworkAttachment) bool {
		return a.Network.Spec.Name == full
	})
}

// inherits reports whether next may need what old has on their common node: a host port, resources or a volume.
func inherits(next, old *cluster.Task) bool {
	if next.NodeID != old.NodeID {
		return false
	}
	return competeOnNode(next, old) || next.Labels[cluster.LabelVolumeNode] != ""
}

// competeOnNode reports whether two tasks may not fit on one node: they share a host port, or both reserve resources.
func competeOnNode(a, b *cluster.Task) bool {
	if sharedHostPort(a, b) != 0 {
		return true
	}
	return reserves(a) && reserves(b)
}

// reserves reports whether the task reserves any resources of its node.
func reserves(t *cluster.Task) bool {
	if cluster.GPUCount(t.Spec.ContainerSpec) > 0 {
		return true
	}
	if t.Spec.Resources == nil {
		return false
	}
	r := t.Spec.Resources.Reservations
	if r == nil {
		return false
	}
	return r.NanoCPUs > 0 || r.MemoryBytes > 0 || len(r.GenericResources) > 0
}

// sharedHostPort returns a port that both tasks publish in host mode, 0 if there is none.
func sharedHostPort(a, b *cluster.Task) uint32 {
	if a.Endpoint == nil || b.Endpoint == nil {
		return 0
	}
	for _, p := range a.Endpoint.Ports {
		same := func(o swarm.PortConfig) bool { // on any host address, as for the scheduler
			return !alloc.OnMesh(o) && o.PublishedPort == p.PublishedPort &&
				cluster.Transport(o) == cluster.Transport(p)
		}
		if !alloc.OnMesh(p) && p.PublishedPort != 0 && slices.ContainsFunc(b.Endpoint.Ports, same) {
			return p.PublishedPort
		}
	}
	return 0
}

// recordHandover records whether a task of the slot is taking the place of another one.
func recordHandover(tx *draft, sl *slot) {
	next := successor(tx, sl)
	if sl.leaving != nil {
		sl.dueToStop.Put(sl.num, true)
		sl.handovers[sl.num] = handover{sl.leaving.ID, next.ID}
	}
	if next == nil || !sl.countsAsReplacement(next) {
		return
	}
	for _, old := range sl.tasks {
		if old != next && old.Wanted() {
			sl.handovers[sl.num] = handover{old.ID, next.ID}
		}
	}
	if cluster.Before(next.Status.State, swarm.TaskStateRunning) {
		sl.replacing.Put(sl.num, occupiesWorker(tx, sl, next))
	}
}

// occupiesWorker reports whether a replacement that does not run yet counts against the update's parallelism.
func occupiesWorker(tx *draft, sl *slot, next *cluster.Task) bool {
	old := tx.task(next.Replaces)
	if !restarted(next) {
		// A slot that had no node before the update must not hold up the others.
		return next.Live() || displaces(tx, next, old)
	}
	// A restart after a failure occupies no worker. Others do if they are about to take over from a task that served,
	// or if the slot is down during an update because it has lost its node.
	takesOver := hasImage(next) && servedOutdatedSpec(tx, sl, old)
	down := sl.updating() && next.Live() && !followsFailure(next, old)
	return takesOver || down
}

// servedOutdatedSpec reports whether t is outdated and has not exited by itself. t may be nil.
func servedOutdatedSpec(tx *draft, sl *slot, t *cluster.Task) bool {
	return t != nil && !endedByItself(t) && tx.outdated(sl.service, t)
}

// displaces reports whether next costs old its container: old may still run, or was stopped for next. old may be nil.
func displaces(tx *draft, next, old *cluster.Task) bool {
	if old == nil {
		return false
	}
	return tx.mayBeRunning(old) || stoppedFor(old, next)
}

// stoppedFor reports whether a node has stopped old to make room for next, as for an address of a full network.
func stoppedFor(old, next *cluster.Task) bool {
	if !cluster.Terminal(old.Status.State) {
		return false
	}
	endedSinceCreation := !old.AppliedAt.IsZero() && !old.AppliedAt.Before(next.CreatedAt)
	// A restart or a retry is a consequence of the other task's end, not its cause.
	return endedSinceCreation && !restarted(next) && !isRetry(next)
}

// endedByItself reports whether the task has completed, or has failed for another reason than the loss of its engine.
func endedByItself(t *cluster.Task) bool {
	failed := hasFailed(t) && !t.EndedWithEngine()
	return failed || hasCompleted(t)
}

// drainStartFirst replaces the task of a start-first service on a drained node, and reports whether the task may still
// run. It may not if its replacement finds no node, fails or takes too long: a drain must end.
func drainStartFirst(tx *draft, sl *slot) bool {
	if !sl.startsFirst() || sl.volume != "" {
		return false
	}
	var old, next *cluster.Task
	for _, t := range sl.tasks {
		switch {
		case old == nil && mayOutlastDrain(tx, t):
			old = t
		case t.Wanted():
			next = t
		}
	}
	switch {
	case old == nil:
		return false
	case next == nil:
		return restart(tx, sl, old, false, tx.stopReason(old))
	case !isComingUp(tx, next):
		return false
	}
	deadline := tx.clampTime(next.CreatedAt).Add(drainTimeout)
	if !tx.now.Before(deadline) {
		return false
	}
	sl.wakeAt(deadline)
	return true
}

// mayOutlastDrain reports whether t runs on a drained node, and no volume or placement group needs it to stop at once.
func mayOutlastDrain(tx *draft, t *cluster.Task) bool {
	if !t.Running() {
		return false
	}
	n := tx.nodes[t.NodeID]
	isDrained := !n.lost() && !n.keepsTasks()
	return isDrained && tx.barred(t) == ""
}

// isComingUp reports whether t has a node and is on its way to RUNNING: it is neither held back nor about to stop.
// A task that only waits for a new leader's samples counts too.
func isComingUp(tx *draft, t *cluster.Task) bool {
	if awaitsMeasurement(t) {
		return true
	}
	if !t.Live() || t.Running() {
		return false
	}
	return t.DesiredState != swarm.TaskStateReady && tx.stopReason(t) == ""
}
