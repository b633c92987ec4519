package releases

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/jobs"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/statuscode"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// The limits are near those at which a command stops waiting. A failure is not final: see Stack.settle.
const (
	defaultMonitor = 5 * time.Second
	// maxFailures is how often one replica may fail.
	maxFailures = 3
	// maxUnplaced is how long a task may have no node, and maxUnready how long replicas may be missing for any reason.
	maxUnplaced = 30 * time.Second
	maxUnready  = 10 * time.Minute
	// recoveredAfter is how long the replicas of a failed release must run before it counts as a success.
	recoveredAfter = time.Minute
)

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
	case wentBack(svc, r) && statuscode.AnswersWorse.In(update.Message):
		return false, "its update was rolled back, because the new replicas answered worse"
	case wentBack(svc, r):
		return false, "its update failed and was rolled back"
	case update.State == swarm.UpdateStatePaused, update.State == swarm.UpdateStateRollbackPaused:
		return false, cmp.Or(update.Message, "its update is paused")
	case jobs.Is(svc.Spec.Mode):
		for _, slot := range jobs.Slots(s.snap, svc) {
			if slot.Failed() {
				return false, withError("the job failed", slot.Newest)
			}
		}
		going, last := orchestrator.RunState(s.snap, svc)
		return !going && !last.IsZero(), ""
	}
	updating := update.State == swarm.UpdateStateUpdating || update.State == swarm.UpdateStateRollbackStarted
	monitor := cmp.Or(cmp.Or(svc.Spec.UpdateConfig, &swarm.UpdateConfig{}).Monitor, defaultMonitor)
	ready, failure = s.judgeReplicas(svc, r.CreatedAt, max(monitor, atLeast))
	switch {
	case updating: // an update has its own rules for failures, and may be slow on purpose
		return false, ""
	case !ready && failure == "" && s.now.Sub(r.CreatedAt) > maxUnready+monitor &&
		s.now.Sub(svc.UpdatedAt) > maxUnready+monitor:
		return false, fmt.Sprintf("not ready after %.0f minutes", maxUnready.Minutes())
	}
	return ready, failure
}

// judgeReplicas looks at the tasks that have a service's spec. Those that failed before since do not count.
func (s *Stack) judgeReplicas(
	svc *cluster.Service, since time.Time, monitor time.Duration,
) (ready bool, failure string) {
	current := func(t *cluster.Task) bool { different, _ := t.Differs(svc); return !different }
	ended := orchestrator.EndedReplicas(s.snap, svc)
	if i := slices.IndexFunc(ended.GivenUp, current); i >= 0 {
		return false, withError("a replica failed and is not restarted", ended.GivenUp[i])
	}
	good, failures := make(map[string]bool), make(map[string]int) // by slot
	wanted := make(map[string]bool)
	for _, t := range ended.Done {
		if wanted[t.SlotName()] = true; current(t) {
			good[t.SlotName()] = true
		}
	}
	for t := range s.snap.TasksOfService(svc.ID) {
		slot, live := t.SlotName(), t.Wanted() && !cluster.Terminal(t.Status.State)
		if live {
			wanted[slot] = true
		}
		switch state := t.Status.State; {
		case !current(t):
		case t.Running():
			if s.now.Sub(cmp.Or(t.AppliedAt, t.Status.Timestamp)) >= monitor {
				good[slot] = true
			}
		case live && state == swarm.TaskStatePending && s.now.Sub(t.CreatedAt) > maxUnplaced:
			failure = withError("a replica has no node", t)
		case (state == swarm.TaskStateFailed || state == swarm.TaskStateRejected) && !t.CreatedAt.Before(since):
			if failures[slot]++; failures[slot] >= maxFailures {
				failure = withError("a replica keeps failing", t)
			}
		}
	}
	needed := max(1, len(wanted))
	if svc.Spec.Mode.Replicated != nil {
		needed = settings.Replicas(&svc.Spec)
	}
	if len(good) >= needed {
		return true, ""
	}
	return false, failure
}

func withError(what string, t *cluster.Task) string {
	if t.Status.Err == "" {
		return what
	}
	return what + ": " + t.Status.Err
}
