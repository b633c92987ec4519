package outcome

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file decides when a rollout that is not ready has failed, so that a waiting command can stop: in a crash loop,
// at the ready timeout, or when no replica can start. The ready timeout is how long a new replica may take to work. A
// task is Held if its container runs, but has not passed its node's readiness check (tasks.go).

const (
	// maxCrashes is the length of a crash loop at which a rollout fails.
	maxCrashes = 4
	// crashGrace is how long after a change replicas may crash any number of times, as without a restart delay.
	crashGrace = 10 * time.Second
	// uncountedLoopTime replaces maxCrashes if the task history is too short to count them.
	uncountedLoopTime = 30 * time.Second
	// reactionTime is how long the orchestrator may take to act on the status of a task.
	reactionTime = 5 * time.Second
	// blockedTimeout is how long replicas may wait for a node or a restart while no task changes.
	blockedTimeout = 30 * time.Second
)

// Failure says why a rollout has failed. The values are part of the API.
type Failure string

// The reasons for which a rollout fails.
const (
	ErrPaused       Failure = "paused"
	ErrRolledBack   Failure = "rolled-back"
	ErrKeepsFailing Failure = "crash-loop"
	ErrNoRestart    Failure = "no-restart"
	ErrBlocked      Failure = "blocked"
	ErrNoDomainPort Failure = "no-domain-port"
	ErrNeedsData    Failure = "needs-data"
	ErrNotReady     Failure = "not-ready"
	ErrNoExit       Failure = "no-exit"
)

var failureTexts = map[Failure]string{
	ErrPaused:       "its update is paused",
	ErrRolledBack:   "its update failed and was rolled back",
	ErrKeepsFailing: "a replica keeps failing",
	ErrNoRestart:    "a replica failed, and its restart policy allows no further attempt",
	ErrBlocked:      "its replicas are stuck waiting to start",
	ErrNoDomainPort: "its domain has no target port",
	ErrNeedsData:    "a replica does not start without its data",
	ErrNotReady:     "a replica did not become ready within the ready timeout",
	ErrNoExit:       "a replica has neither exited nor become healthy",
}

func (f Failure) Error() string { return cmp.Or(failureTexts[f], string(f)) }

// failure returns why it makes no sense to wait any longer for a service that is not ready, or "". A task that a node
// works on has no limit here: its pull, its health check and its update have their own.
func (r evaluation) failure() Failure {
	svc, current := r.Service, NewestBySlot(r.tasks)
	changed := r.latest(r.Since, svc.UpdatedAt)
	for _, t := range r.tasks {
		changed = r.latest(changed, t.CreatedAt, t.Status.Timestamp)
	}
	quiet, lastStop := r.Now.Sub(changed), changed
	for _, t := range r.Stopped { // its successor is about to start
		lastStop = r.latest(lastStop, t.UpdatedAt)
	}
	policy := svc.Spec.TaskTemplate.RestartPolicy
	limited := policy != nil &&
		(policy.Condition == swarm.RestartPolicyConditionNone || policy.MaxAttempts != nil && *policy.MaxAttempts > 0)

	// A replacement appears at once, even with a restart delay. Updates and jobs have their own rules for failures.
	mayGiveUp := limited && !IsUpdating(svc) && svc.JobStatus == nil
	switch {
	case mayGiveUp && quiet >= reactionTime && slices.ContainsFunc(current, r.failedHere):
		return ErrNoRestart
	case svc.UpdateStatus == nil && slices.ContainsFunc(current, lacksDomainPort) &&
		domain.CheckPorts(domain.Of(&svc.Spec), nil) != nil: // the task may be older than the domain's port
		return ErrNoDomainPort
	case quiet >= reactionTime && slices.ContainsFunc(current, NeedsDecision):
		return ErrNeedsData
	case r.FinalOnly:
		return ""
	case mayGiveUp && quiet >= blockedTimeout && slices.ContainsFunc(Current(svc, r.tasks), r.isLost):
		return ErrNoRestart
	case r.missedReadyTimeout(current, quiet):
		return ErrNotReady
	case r.ExitOverdue && slices.ContainsFunc(current, IsStarting): // its node sets no limit for the health check
		return ErrNoExit
	case (!limited || hasWindow(policy)) && slices.ContainsFunc(current, r.keepsCrashing):
		return ErrKeepsFailing
	case slices.ContainsFunc(current, r.keepsExiting):
		return ErrKeepsFailing
	case r.Now.Sub(lastStop) >= blockedTimeout+r.stopGracePeriod()+finishTime(svc, current) && r.isBlocked(current):
		return ErrBlocked
	}
	return ""
}

func (r evaluation) isLost(t swarm.Task) bool {
	return slices.ContainsFunc(r.Lost, func(lost swarm.Task) bool { return lost.ID == t.ID })
}

// failedHere reports whether a task has ended early during the rollout.
func (r evaluation) failedHere(t swarm.Task) bool {
	return EndedEarly(t) && !r.latest(t.Status.Timestamp).Before(r.Since)
}

// missedReadyTimeout reports whether a replica is not ready in time, and no update is left that could fail for it.
func (r evaluation) missedReadyTimeout(current []swarm.Task, quiet time.Duration) bool {
	timeout := settings.ReadyTimeoutOf(r.Service.Spec.Labels)
	checked := timeout > 0 && !IsUpdating(r.Service)
	stillWaits := func(t swarm.Task) bool { return Unreachable(t) || checked && Held(&t) }
	if quiet >= max(timeout, reactionTime) && slices.ContainsFunc(current, stillWaits) {
		return true
	}
	// A container that never became healthy has been replaced, and each further attempt would take as long.
	timedOut := func(t swarm.Task) bool {
		return HasFailed(t) && !r.latest(t.CreatedAt).Before(r.Since) && t.Status.Timestamp.Sub(t.CreatedAt) >= timeout
	}
	return checked && slices.ContainsFunc(r.tasks, timedOut) && slices.ContainsFunc(current, lacksHealth)
}

// keepsCrashing reports whether the replica of a current task has just crashed once too often.
func (r evaluation) keepsCrashing(t swarm.Task) bool {
	crashes, written := r.historyOf(t).crashesSince(r.Since, r.Now), r.latest(r.Since, r.Service.UpdatedAt)
	if len(crashes) < maxCrashes {
		return r.hasUncountedCrashes(t, written)
	}
	last := crashes[len(crashes)-1].ReportedAt()
	return r.Now.Sub(last) <= reactionTime && last.Sub(written) >= crashGrace
}

// keepsExiting reports whether a server is still caught in clean exits at its ready timeout. They are no crashes, but
// it may never run for the monitor period, because its start takes up most of each attempt.
func (r evaluation) keepsExiting(t swarm.Task) bool {
	svc, exits := r.Service, 0
	for _, old := range r.slots[SlotIn(svc, t)] {
		isRecent := r.Now.Sub(old.ReportedAt()) < crashWindow
		if isRecent && old.Status.State == swarm.TaskStateComplete && EndedEarly(old.Task) {
			exits++
		}
	}
	return exits >= maxCrashes && HasPortOrDomain(&svc.Spec) && !IsUpdating(svc) &&
		r.Now.Sub(r.latest(r.Since, svc.UpdatedAt)) >= StartTimeout(&cluster.Service{Service: svc})
}

// hasUncountedCrashes reports whether a replica is still being restarted, and has lost its first tasks to a task
// history that is too short to count crashes. Updates and jobs create tasks late for other reasons.
func (r evaluation) hasUncountedCrashes(t swarm.Task, written time.Time) bool {
	svc, slot := r.Service, slices.Clone(r.slots[SlotIn(r.Service, t)])
	slot = slices.DeleteFunc(slot, func(old *cluster.Task) bool { return old.ID != t.ID && r.isLost(old.Task) })
	tooShort := int64(maxCrashes)
	for _, lost := range r.Lost {
		if SlotIn(svc, lost) == SlotIn(svc, t) {
			tooShort++ // it keeps its place in the history
		}
	}
	isShort := r.HistoryLimit != nil && *r.HistoryLimit >= 0 && *r.HistoryLimit <= tooShort
	if !isShort || IsUpdating(svc) || svc.JobStatus != nil || len(r.historyOf(t).Crashes) < len(slot)-1 {
		return false
	}
	policy := svc.Spec.TaskTemplate.RestartPolicy
	hasNoDelay := policy != nil && policy.Delay != nil && *policy.Delay == 0
	restarts := t.DesiredState == swarm.TaskStateReady || InProgress(t) && (hasNoDelay || len(slot) > 1)
	oldest := r.latest(slot[0].CreatedAt)
	return restarts && oldest.Sub(written) >= uncountedLoopTime &&
		(r.Dependencies == nil || !r.Dependencies().Explain(written, oldest))
}

// lastCrash returns the ID of a task that has crashed during the rollout, in a replica that has not recovered, or "".
func (r evaluation) lastCrash() string {
	for _, t := range Current(r.Service, r.tasks) {
		recovered := t.Status.State == swarm.TaskStateRunning && r.isSteady(t)
		if crashes := r.historyOf(t).crashesSince(r.Since, r.Now); len(crashes) > 0 && !recovered {
			return crashes[len(crashes)-1].ID
		}
	}
	return ""
}

// Problems returns what is wrong with each replica that does not work, and is not merely starting.
func Problems(rollout Rollout) (problems []string) {
	r := rollout.evaluation()
	for _, t := range Current(r.Service, r.tasks) {
		h, monitor := r.historyOf(t), Monitor(r.Service)
		isUp := t.Status.State == swarm.TaskStateRunning && r.Now.Sub(r.latest(t.Status.Timestamp)) >= monitor
		switch {
		case t.Status.Err != "":
			problems = append(problems, t.Status.Err)
		case h.suspect != nil && !isUp, h.IsCrashLoop(t, monitor, r.Now):
			problems = append(problems, WhyEnded(h.suspect))
		}
	}
	return problems
}

// lacksHealth reports whether a starting task shows a problem that does not come from its node's own check.
func lacksHealth(t swarm.Task) bool {
	return t.Status.State == swarm.TaskStateStarting && t.Status.Err != "" && !Held(&t)
}

// lacksDomainPort reports whether a task was rejected because its image has no port for a domain.
func lacksDomainPort(t swarm.Task) bool { return statuscode.NoDomainPort.In(t.Status.Err) }

// hasWindow reports whether a policy forgets attempts, and so may never use them up.
func hasWindow(p *swarm.RestartPolicy) bool { return p.Window != nil && *p.Window > 0 }

// isBlocked reports whether replicas are missing and no node works on any of them.
func (r evaluation) isBlocked(current []swarm.Task) bool {
	svc := r.Service
	if len(current) == 0 {
		return svc.Spec.Mode.Global != nil || IsUpdating(svc)
	}
	return !slices.ContainsFunc(current, InProgress) && slices.ContainsFunc(current, func(t swarm.Task) bool {
		if HasFailed(t) {
			return !IsUpdating(svc) // an update may be in its delay
		}
		return t.Status.State != swarm.TaskStateRunning && !cluster.Terminal(t.Status.State) &&
			t.DesiredState != swarm.TaskStateShutdown && !r.historyOf(t).IsResting(t)
	})
}

// stopGracePeriod returns how long a new task may have to wait for the task that it replaces. Swarm's default is
// well within blockedTimeout, and the longer one counts only once a process takes its time.
func (r evaluation) stopGracePeriod() (longest time.Duration) {
	for _, t := range slices.Concat(r.Tasks, r.Outdated, r.Stopped) {
		if statuscode.CauseOf(t) == cluster.CauseStopping {
			longest = max(longest, cluster.LongestGrace(t.Spec.ContainerSpec))
		}
	}
	svc := r.Service
	for _, spec := range []*swarm.ServiceSpec{&svc.Spec, cmp.Or(svc.PreviousSpec, &svc.Spec)} {
		if c := spec.TaskTemplate.ContainerSpec; c != nil && c.StopGracePeriod != nil {
			longest = max(longest, *c.StopGracePeriod)
		}
	}
	return longest
}

// finishTime returns how long a task that is ready may have to wait for the open requests of the task that it replaces.
func finishTime(svc swarm.Service, current []swarm.Task) time.Duration {
	if slices.ContainsFunc(current, func(t swarm.Task) bool { return t.Status.State == swarm.TaskStateReady }) {
		return domain.FinishTime(svc.Spec.Labels)
	}
	return 0
}
