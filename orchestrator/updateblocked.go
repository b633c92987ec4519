package orchestrator

import (
	"fmt"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file explains why a rolling update is stuck when its new tasks cannot be scheduled. s.replacing has the slots
// (replicas) whose new task does not run yet; each occupies a worker, one unit of the update's parallelism. A handover
// names a slot's old task and the next one.

// blockedBy returns why the update cannot go on, "" if it can: the new tasks of all its workers have no node, and no
// task that is stopping will make room. final is set if two settings of the service exclude each other, so that it is
// no use to wait.
func blockedBy(tx *draft, s *service, pc *placer) (reason string, final bool) {
	var old, next *cluster.Task
	for num := range s.replacing.All() {
		h := s.handovers[num]
		t := tx.task(h.next)
		if t == nil {
			t = pendingTask(tx, s, num)
		}
		if !unassigned(t) {
			return "", false
		}
		if next == nil || t.ID < next.ID {
			old, next = tx.task(h.old), t
		}
	}
	if next == nil && s.nothingStarted() {
		return "no node can take the new tasks; 'miniswarm service explain' says why", false
	}
	if next == nil {
		return "", false
	}
	for t := range tx.snap.TasksOfService(s.id) {
		if t = tx.planned(t); t != nil && !t.Wanted() && tx.mayBeRunning(t) {
			return "", false
		}
	}
	lack := next.Status.Err
	if old == nil {
		return "a replica was stopped for its new task, which has no node yet: " + lack, false
	}
	if waitsFor(next, old) {
		return "the old task keeps running, and the update goes on once the new task gets a node: " + lack, false
	}
	flags := "--update-order stop-first"
	if s.rollingBack() {
		flags += " --rollback-order stop-first"
	}
	setting := ""
	if port := sharedHostPort(next, old); port != 0 && statuscode.HostPort.In(lack) {
		setting = fmt.Sprintf("port %d in host mode", port)
	} else if p := next.Spec.Placement; p != nil && statuscode.MaxReplicas.In(lack) {
		setting = fmt.Sprintf("--replicas-max-per-node %d", p.MaxReplicas)
	} else {
		return "start-first needs room for the new task beside the old one: " + lack, false
	}
	reason = fmt.Sprintf("start-first does not work with %s: the new task cannot start beside the old one; "+
		"to continue, add %s to 'miniswarm service update'", setting, flags)
	return reason, !pc.mayFindNode(s, next)
}

// pendingTask returns the stored task of a slot that waits for a node, nil if there is none.
func pendingTask(tx *draft, s *service, num int) *cluster.Task {
	if len(s.pending) == 0 {
		return nil
	}
	for _, t := range tx.tasksOf(s, num, nil) {
		if t = tx.planned(t); unassigned(t) {
			return t
		}
	}
	return nil
}

// nothingStarted reports whether the update has reached every slot, but none of its tasks has found a node. Such an
// update has not shown that the new spec works, so it is not completed.
func (s *service) nothingStarted() bool {
	reachedEverySlot := s.outdated.Len() == 0 && s.touched.Len() > 0
	return reachedEverySlot && len(s.pending) > 0 && len(s.startEnds) == 0
}

// mayFindNode reports whether a pending task fits somewhere now, or may fit on a node that is down.
func (pc *placer) mayFindNode(s *service, t *cluster.Task) bool {
	v := destination(pc.tx, s, t)
	if pl, _, lack := pc.bookNode(s, t, v, ""); lack == "" {
		pc.tx.accounts.Unbook([]scheduler.Placement{pl})
		return true
	}
	if requiredNode(pc.tx, s, t) != "" || v.Node != "" || v.Wait != "" {
		return false
	}
	for _, n := range pc.tx.nodes {
		if n.obj != nil && n.lost() {
			return true
		}
	}
	return false
}
