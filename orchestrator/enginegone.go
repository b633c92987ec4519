package orchestrator

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// A node can be up while its Docker Engine is down. Its containers may still run, but no new one can start there. This
// file reschedules the tasks that were waiting to start on such a node.

// engineGrace is how long tasks that have not started wait for their node's engine. In that time the node reports
// which of its starting tasks have a process.
const engineGrace = 2 * time.Second

// withdrawUnstarted takes tasks that have not started from a node whose engine is gone. Each is replaced by an equal
// task, and leaves no record: it has not failed, and is no restart. The node itself reports the containers that end.
func withdrawUnstarted(tx *draft, sl *slot) {
	for _, old := range slices.Clone(sl.tasks) {
		n := tx.nodes[old.NodeID]
		if !waitsForEngine(old, n) {
			continue
		}
		if volumeplace.Pinned(tx.snap, sl.obj) && old.Labels[cluster.LabelVolumeNode] == n.id {
			// Its volume is on this node, so a replacement could not start elsewhere.
			continue
		}
		if at := tx.clampTime(n.obj.UpdatedAt).Add(engineGrace); tx.now.Before(at) {
			sl.wakeAt(at)
			continue
		}
		tx.discard(old)
		i := slices.Index(sl.tasks, old)
		why := statuscode.EngineLost.Text(hostname(n))
		if sl.mode.perNode() {
			sl.tasks = slices.Delete(sl.tasks, i, i+1)
			tx.recordFor(ScaleDown, sl.service, old.ID, why)
			continue
		}
		t := substitute(tx, sl, old)
		sl.tasks[i] = t
		tx.recordFor(Restart, sl.service, t.ID, why)
	}
}

// waitsForEngine reports whether t is to start on n, a node that is up but has lost its Docker Engine.
func waitsForEngine(t *cluster.Task, n *node) bool {
	if !t.Wanted() || !t.Live() {
		return false
	}
	return !n.lost() && n.obj.EngineGone() && !mayHaveStarted(t)
}

// mayHaveStarted reports whether the task's container may run. A job that must not run twice gets the benefit of the
// doubt: the engine may have started the container without saying so.
func mayHaveStarted(t *cluster.Task) bool {
	if t.Status.State != swarm.TaskStateStarting {
		return cluster.Before(swarm.TaskStateStarting, t.Status.State)
	}
	if c := t.Status.ContainerStatus; c != nil && c.PID != 0 {
		return true
	}
	return mustNotRunTwice(t)
}

// mustNotRunTwice reports whether the task belongs to a job that is never restarted.
func mustNotRunTwice(t *cluster.Task) bool { return t.JobIteration != nil && neverRestarts(t) }

// lostWithEngine reports whether the task has ended with an engine that is still gone. Its replacement needs no restart
// delay: it cannot fail on that node again.
func lostWithEngine(tx *draft, t *cluster.Task) bool {
	n := tx.nodes[t.NodeID]
	return t.EndedWithEngine() && !n.lost() && n.obj.EngineGone()
}
