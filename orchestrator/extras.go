package orchestrator

import (
	"maps"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// pass.go, scale.go and update.go have Swarm's algorithm, and call the functions of this file where miniswarm adds to
// it. The other steps of a pass apply the rules for data themselves (volumes.go, replicadata.go, placementgroups.go).

// extrasBeforeServices marks the replicas that must follow their placement group.
func (x *pass) extrasBeforeServices() { x.gatherGroups() }

// extrasSlotsToFill returns from which slot on, and how many of the missing replicas, this pass creates. An empty slot
// of a canary comes first, or the canary would lack a replica.
func extrasSlotsToFill(s *service, missing int) (first, n int) {
	for _, num := range s.obj.CanarySlots {
		if !s.occupied.Has(num) {
			return num, 1
		}
	}
	return 1, missing
}

// extrasKeepCanary moves the slots of a canary to the front of those that scaling down keeps.
func extrasKeepCanary(s *service, list []spreadSlot) {
	if canary := s.obj.CanarySlots; len(canary) > 0 {
		slices.SortStableFunc(list, func(a, b spreadSlot) int {
			return trueFirst(slices.Contains(canary, a.num), slices.Contains(canary, b.num))
		})
	}
}

// extrasLastSlot returns the slot of the last task of scaling up, given the next free one. A single replica that was
// scaled to 0 has its replica volumes under its old number.
func extrasLastSlot(tx *draft, s *service, free int) int {
	if s.mode == replicated && s.occupied.Len() == 0 && s.inStack() {
		return max(free, volumeplace.SingleSlot(tx.snap, s.obj))
	}
	return free
}

// extrasPrefer reports whether scaling down keeps t before others on its node: it has the data of what was the only
// replica.
func extrasPrefer(t *cluster.Task) bool { return replicadata.WasSingle(t) }

// extrasBeforeUpdate follows the scaling of a service, and reports whether its update may advance in this pass.
func (x *pass) extrasBeforeUpdate(s *service) (mayAdvance bool) {
	if s.mode == replicated {
		markSingle(x.tx, s)
	}
	if yieldsToMembers(x.tx, s, &x.placer) {
		x.dirty[s] = struct{}{} // changes of the other members do not mark this service
		return false
	}
	if wallclock.Future(s.updateStarted, x.tx.now) {
		// New tasks would seem older than the update, which would then ignore their failures.
		redateUpdate(x.tx, s)
		advanceMoves(x.tx, s)
		return false
	}
	return true
}

// extrasHolds reports whether an update waits for its new replicas to stop failing requests. The end of that changes
// the service, and so causes a pass.
func extrasHolds(s *service) bool { return errorrate.IsHeld(s.obj) }

// extrasKeepsOld reports whether a slot's outdated task keeps running although its successor could take over, because
// the new version may fail its requests.
func extrasKeepsOld(tx *draft, sl *slot) bool {
	if extrasHolds(sl.service) { // it sets no timer: in a dry run, nothing would ever end the hold
		return true
	}
	if tx.tallies == nil || !errorrate.ByDefault(&sl.obj.Service) {
		return false
	}
	keeps := errorrate.KeepsLast(tx.snap, sl.obj, tx.tallies(sl.id), tx.now)
	if keeps {
		const poll = 100 * time.Millisecond // a report of requests causes no pass
		sl.wakeAt(tx.now.Add(poll))
	}
	return keeps
}

// extrasDelay extends an update's delay until requests have shown how the new task responds, if its error rate counts.
func extrasDelay(s *service, delay time.Duration) time.Duration {
	if s.rollingBack() {
		return delay
	}
	return max(delay, errorrate.Watch(&s.obj.Spec))
}

// extrasMonitorEnd postpones the end of an update until the nodes have confirmed that its tasks have lasted that long.
// Nodes report only changes, so an election or a network fault could hide a crash.
func extrasMonitorEnd(tx *draft, s *service, end time.Time) time.Time {
	if tx.confirmed == nil || end.IsZero() || tx.now.Before(end) {
		return end
	}
	isConfirmed := true
	for t := range tx.snap.TasksOfService(s.id) {
		if t.Running() && !tx.nodes[t.NodeID].lost() {
			wanted := earlier(end, statusTime(t).Add(updateConfig(s).Monitor))
			isConfirmed = !tx.confirmed(t.NodeID, wanted).Before(wanted) && isConfirmed // each call asks its node
		}
	}
	if isConfirmed {
		return end
	}
	const firstPause, longestPause = 10 * time.Millisecond, time.Second // a heartbeat causes no pass
	return tx.now.Add(min(firstPause+tx.now.Sub(end)/2, longestPause))
}

// extrasAfterUpdate begins a rollback that has waited for a migration, and goes on with a rebalance.
func (x *pass) extrasAfterUpdate(s *service) {
	if paused(s.obj) {
		rollBackIfDue(x.tx, s)
	}
	advanceMoves(x.tx, s)
}

// extrasAfterPlacing reconciles the one-off tasks. They come last, after the replicas have their nodes.
func (x *pass) extrasAfterPlacing() {
	for _, id := range slices.Sorted(maps.Keys(x.oneOffs)) {
		reconcileOneOff(x.tx, &x.placer, x.tx.task(id))
	}
}
