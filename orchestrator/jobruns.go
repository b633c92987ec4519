package orchestrator

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/orchestrator/internal/intset"
)

// A cron job is a job with a schedule. The leader starts each run by raising its JobIteration. The planner treats it
// like any other job, but creates no task before the first run and keeps the tasks of earlier runs as history.

// scheduled reports whether the service is a job with a schedule.
func (s *service) scheduled() bool {
	return s.mode.job() && s.obj.Spec.Labels[cluster.LabelSchedule] != ""
}

// runStart returns when the job's current run started, zero if it has not.
func runStart(s *cluster.Service) time.Time {
	if s.JobStatus == nil {
		return noTime
	}
	return s.JobStatus.LastExecution
}

// awaitsRun reports whether a job must wait for its next run before it gets a task. n is the node of a global job's
// slot: a node that joins at noon must not start the work of the night.
func (s *service) awaitsRun(n *node, now time.Time) bool {
	start := runStart(s.obj)
	if !s.scheduled() {
		return false
	}
	if start.IsZero() {
		return true // the first run has not begun
	}
	return n != nil && wallclock.Past(n.obj.CreatedAt, now).After(start)
}

// endEarlierRun ends a task of an earlier run of a job, and reports whether the task was still wanted.
func endEarlierRun(tx *draft, s *service, t *cluster.Task, historyLimit int) bool {
	if !staysInRunHistory(tx, s, t, historyLimit) {
		return tx.discard(t)
	}
	tx.shutdown(t)
	return t.Wanted() && !cluster.Terminal(t.Status.State)
}

// staysInRunHistory reports whether the record of a task of an earlier run is retained. Only a scheduled job has such a
// history, of historyLimit runs. A negative limit retains all.
func staysInRunHistory(tx *draft, s *service, t *cluster.Task, historyLimit int) bool {
	if !s.scheduled() || t.JobIteration == nil {
		return false
	}
	if t.NodeID != "" && tx.node(t.NodeID).obj == nil {
		return false // its node was removed
	}
	return historyLimit < 0 || iteration(s.obj)-t.JobIteration.Index < uint64(historyLimit)
}

// RunState reports whether the current run of a job is still going, and when the status of one of its tasks last
// changed. A node that is down does not keep the run of a global job going.
func RunState(snap *cluster.Snapshot, s *cluster.Service) (going bool, lastChange time.Time) {
	if runStart(s).IsZero() {
		return false, noTime
	}
	job := &service{obj: s, mode: modeOf(s)}
	var started intset.Set
	for t := range snap.TasksOfService(s.ID) {
		if !job.inCurrentRun(t) {
			continue
		}
		started.Put(t.Slot, true)
		if at := statusTime(t); at.After(lastChange) {
			lastChange = at
		}
		n := snap.Node(t.NodeID)
		nodeIsLost := n == nil || n.Failed()
		if job.mode == globalJob && nodeIsLost {
			continue
		}
		if t.Wanted() && !hasCompleted(t) {
			going = true
		}
	}
	if job.mode == replicatedJob {
		total, concurrent := job.completions()
		if concurrent > 0 && started.Len() < total {
			going = true // further slots have yet to start
		}
	}
	return going, lastChange
}
