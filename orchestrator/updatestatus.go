package orchestrator

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
)

// This file writes the UpdateStatus of a rolling update (update.go): in progress, stuck and why, or completed.

// reportProgress is writeUpdateStatus for an update that waits for no other service.
func reportProgress(tx *draft, s *service, pc *placer, retries openRetries) (mayContinue bool) {
	return writeUpdateStatus(tx, s, pc, retries, "")
}

// writeUpdateStatus writes to the service's UpdateStatus that the update is in progress, or what is in its way. It
// returns false if no further slot may be updated. Swarm stops old tasks even if new ones get no ports or addresses.
// awaited says which other service the update waits for, if any.
func writeUpdateStatus(tx *draft, s *service, pc *placer, retries openRetries, awaited string) bool {
	state, pause, word := swarm.UpdateStateUpdating, swarm.UpdateStatePaused, "update"
	if s.rollingBack() {
		state, pause, word = swarm.UpdateStateRollbackStarted, swarm.UpdateStateRollbackPaused, "rollback"
	}
	status := swarm.UpdateStatus{State: state, StartedAt: new(tx.now)}
	if s.updating() {
		status = *s.obj.UpdateStatus
		status.StartedAt = cmp.Or(status.StartedAt, new(s.updateStarted))
	}
	// The message of a rollback says why there is one. That reason stays, as do the details.
	base, _, _ := statuscode.UpdateWaits.Cut(status.Message)
	base, _, _ = statuscode.InProgress.Cut(base)
	obstacle, final := cmp.Or(s.unallocated, awaited), false
	if obstacle == "" {
		obstacle, final = blockedBy(tx, s, pc)
	}
	if obstacle == "" && retries.all > 0 && s.servesOutdated() {
		obstacle = fmt.Sprintf("the first replicas must run for %s (--%s-monitor) before others are replaced",
			updateConfig(s).Monitor, word)
	}
	switch {
	case final:
		status.State, status.Message = pause, statuscode.Paused.Text(word)+": "+obstacle
		tx.record(Decision{Kind: Update, ServiceID: s.id, Reason: status.Message})
		tx.editService(s).UpdateDetails = nil
	case obstacle != "":
		status.Message = strings.TrimPrefix(base+"; "+statuscode.UpdateWaits.Text(word, obstacle), "; ")
	default:
		status.Message = cmp.Or(base, statuscode.InProgress.Text(word))
	}
	if !s.updating() || status != *s.obj.UpdateStatus {
		tx.editService(s).UpdateStatus = &status
	}
	return s.unallocated == "" && !final
}

// completeUpdate ends an update that has nothing left to do.
func completeUpdate(tx *draft, s *service) {
	status, details := *s.obj.UpdateStatus, statuscode.UpdateOf(s.obj)
	status.CompletedAt = new(tx.now)
	status.State, status.Message = swarm.UpdateStateCompleted, statuscode.Completed.Text("update")
	if s.rollingBack() {
		status.State, status.Message = swarm.UpdateStateRollbackCompleted, statuscode.Completed.Text("rollback")
		if details.RolledBack {
			status.Message += ": " + s.obj.UpdateStatus.Message
		}
	} else if errorrate.IsEvaluated(&s.obj.Service) && errorrate.IsSet(&s.obj.Spec) {
		details.ErrorRate = cmp.Or(details.ErrorRate, cluster.ErrorRateUnjudged) // no leader may have evaluated it
		status.Message += "; " + statuscode.NoteOn(details.ErrorRate)
	} else {
		details.ErrorRate = "" // the default limit reports only failures, or the limit was taken away
	}
	statuscode.SetUpdate(tx.editService(s), status, details)
	tx.record(Decision{Kind: Update, ServiceID: s.id, Reason: status.Message})
}

// redateUpdate moves the start of an update to now. A leader whose clock was ahead has dated it in the future.
func redateUpdate(tx *draft, s *service) {
	tx.timers.set(timerKey{s.id, wholeService}, noTime)
	status := *s.obj.UpdateStatus
	status.StartedAt = new(tx.now)
	tx.editService(s).UpdateStatus = &status
	s.all = true
}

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
	if pc.fits(s, t, v) || pc.lacksOnlyMemory(s, t, v) {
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
