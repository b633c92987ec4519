package releases

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/service/outcome"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// recoveredAfter is how long the replicas of a failed release must run before it counts as a success.
const recoveredAfter = time.Minute

// judge returns the outcome of a release whose specs the services have, or [cluster.ReleaseRollingOut] if it has none
// yet. Replicas must have run for their monitor period, and for atLeast.
func (s *Stack) judge(r *cluster.Release, atLeast time.Duration) (state cluster.ReleaseState, reason string) {
	state = cluster.ReleaseSucceeded
	for _, svc := range s.services {
		if isScheduled(&svc.Spec) || r.Restores != 0 && slices.Contains(r.Once, svc.Spec.Name) {
			continue // the release has not started it
		}
		ready, failure := s.judgeService(svc, r, atLeast)
		if failure != "" {
			return cluster.ReleaseFailed, shortened("service " + svc.Spec.Name + ": " + failure)
		}
		if !ready {
			state = cluster.ReleaseRollingOut
		}
	}
	return state, ""
}

func (s *Stack) judgeService(
	svc *cluster.Service, r *cluster.Release, atLeast time.Duration,
) (ready bool, failure string) {
	update := cmp.Or(svc.UpdateStatus, &swarm.UpdateStatus{})
	switch {
	case s.wentBack(svc, r) && statuscode.UpdateOf(svc).ErrorRate == cluster.ErrorRateWorse:
		return false, "its update was rolled back, because the new replicas answered worse"
	case s.wentBack(svc, r):
		return false, "its update failed and was rolled back"
	case update.State == swarm.UpdateStatePaused, update.State == swarm.UpdateStateRollbackPaused:
		return false, cmp.Or(update.Message, "its update is paused")
	}
	view, tasks := objects.ClientService(svc), s.upToDate(svc)
	counts := outcome.Count(view, outcome.Current(view, tasks), func(t swarm.Task) time.Duration {
		since := t.Status.Timestamp
		if outcome.DomainsChanged(view) {
			since = s.latest(since, r.CreatedAt, svc.UpdatedAt)
		}
		if ran := s.now.Sub(since); ran >= atLeast {
			return ran
		}
		return 0
	})
	state := update.State
	// What an update has tolerated counts only for its own release, and makes up for no failure.
	if atLeast > 0 || update.CompletedAt != nil && !s.sinceStartOf(r, *update.CompletedAt) {
		state = ""
	}
	if counts.Ready(state) {
		return !outcome.IsUpdating(view), "" // its end may still be a failure
	}
	err := outcome.Failure(view, tasks, s.course(svc, tasks, wallclock.Past(r.CreatedAt, s.now)))
	if err == nil {
		return false, ""
	}
	for _, t := range slices.Backward(tasks) {
		if t.Status.Err != "" {
			return false, err.Error() + ": " + t.Status.Err
		}
	}
	return false, err.Error()
}

// upToDate returns the tasks that a waiting command would look at, oldest first. Their times are the leader's.
func (s *Stack) upToDate(svc *cluster.Service) (tasks []swarm.Task) {
	for t := range s.snap.TasksOfService(svc.ID) {
		if objects.IsUpToDate(s.snap, svc, t) && !outcome.IsObsolete(svc.Service, t.Task) {
			view := objects.ClientTask(t)
			view.Status.Timestamp = wallclock.Past(tasktime.Reported(t), s.now)
			tasks = append(tasks, view)
		}
	}
	slices.SortFunc(tasks, func(a, b swarm.Task) int { return a.CreatedAt.Compare(b.CreatedAt) })
	return tasks
}

// course reads from a service's tasks what a command would have seen that has waited since a time.
func (s *Stack) course(svc *cluster.Service, tasks []swarm.Task, since time.Time) outcome.Course {
	written := s.latest(since, svc.UpdatedAt)
	changed := written
	var failed []swarm.Task
	for _, t := range tasks {
		changed = s.latest(changed, t.CreatedAt, t.Status.Timestamp)
		if outcome.EndedEarly(t) && !t.Status.Timestamp.Before(since) {
			failed = append(failed, t)
		}
	}
	c := outcome.Course{Quiet: s.now.Sub(changed), HasFailed: func(slot string) bool {
		return slices.ContainsFunc(failed, func(t swarm.Task) bool { return outcome.SlotOf(t) == slot })
	}}
	if len(failed) == 0 {
		return c
	}
	c.Failing = s.now.Sub(written) // the task history may have lost the first failure
	counted := s.othersStarted(svc, failed[0].Status.Timestamp)
	failures := make(map[string]int) // by slot
	for _, t := range failed {
		if slot := outcome.SlotIn(svc.Service, t); t.Status.Timestamp.After(counted) {
			if failures[slot]++; s.now.Sub(t.Status.Timestamp) <= outcome.RestartTimeout { // or it may have recovered
				c.Failures = max(c.Failures, failures[slot])
			}
		}
	}
	return c
}

// latest returns the last of the times that are not in the future.
func (s *Stack) latest(times ...time.Time) (last time.Time) {
	for _, at := range times {
		if wallclock.Past(at, s.now).After(last) {
			last = at
		}
	}
	return last
}

// othersStarted returns until when a task of another service was starting that existed at a time. Failures until then
// do not count: many programs exit until their database is there.
func (s *Stack) othersStarted(svc *cluster.Service, at time.Time) (until time.Time) {
	for _, other := range s.services {
		for t := range s.snap.TasksOfService(other.ID) {
			switch {
			case other == svc || t.CreatedAt.After(at):
			case outcome.InProgress(t.Task):
				return s.now
			case t.Running():
				until = s.latest(until, tasktime.Reported(t))
			}
		}
	}
	return until
}
