package outcome

import (
	"maps"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// This file has the predicates on tasks by which rollouts are evaluated. In an update, a node keeps a new task STARTING
// until it passes the readiness check: it must match the baseline, the open ports and HTTP statuses of the last good
// version.

// SlotOf returns the slot of a task, or its node if the service is global.
func SlotOf(t swarm.Task) string {
	if t.Slot == 0 {
		return t.NodeID
	}
	return strconv.Itoa(t.Slot)
}

// SlotIn is [SlotOf] for a task that may belong to a replicated job, whose slots begin at 0.
func SlotIn(svc swarm.Service, t swarm.Task) string {
	if svc.Spec.Mode.ReplicatedJob != nil {
		return strconv.Itoa(t.Slot)
	}
	return SlotOf(t)
}

// NewestBySlot returns the newest task of each slot, or of each node for global services.
func NewestBySlot(tasks []swarm.Task) []swarm.Task {
	newest := make(map[string]swarm.Task)
	for _, t := range tasks {
		slot := SlotOf(t)
		if old, ok := newest[slot]; !ok || wallclock.CompareTasks(&old, &t) < 0 {
			newest[slot] = t
		}
	}
	out := make([]swarm.Task, 0, len(newest))
	for _, slot := range slices.Sorted(maps.Keys(newest)) {
		out = append(out, newest[slot])
	}
	return out
}

// HasFailed reports whether a task has failed or was rejected.
func HasFailed(t swarm.Task) bool {
	return t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
}

// IsObsolete reports whether a task belongs to a replica that was removed, or to an earlier run of a job.
func IsObsolete(svc swarm.Service, t swarm.Task) bool {
	return t.DesiredState == swarm.TaskStateRemove ||
		svc.JobStatus != nil && t.JobIteration != nil && *t.JobIteration != svc.JobStatus.JobIteration
}

// FinishedInit reports whether a task without a restart policy has done its work, see [cluster.LabelMaybeInit].
func FinishedInit(t *cluster.Task) bool {
	return t.Status.State == swarm.TaskStateComplete && statuscode.CauseOf(t) == cluster.CauseInitFinished
}

// EndedEarly reports whether a task failed, or exited with 0 and is restarted. [CrashRule] says if that is a crash.
func EndedEarly(t swarm.Task) bool {
	permanent := t.JobIteration == nil && restartsAlways(t.Spec.RestartPolicy)
	return HasFailed(t) ||
		permanent && t.Status.State == swarm.TaskStateComplete && !FinishedInit(&cluster.Task{Task: t})
}

// InProgress reports whether a node works on a task: it pulls the image, waits for the health check, or runs a job.
func InProgress(t swarm.Task) bool {
	switch t.Status.State {
	case swarm.TaskStateAssigned, swarm.TaskStateAccepted, swarm.TaskStatePreparing, swarm.TaskStateStarting:
		return t.DesiredState != swarm.TaskStateShutdown
	case swarm.TaskStateRunning:
		return t.JobIteration != nil
	}
	return false
}

// IsStarting reports whether a task's container is being started, or has not passed its checks yet.
func IsStarting(t swarm.Task) bool { return t.Status.State == swarm.TaskStateStarting }

// Unreachable reports whether a task runs, but its node says that clients cannot use it: it does not listen on a port
// of its domains or its baseline, or is about to be stopped as unhealthy.
func Unreachable(t swarm.Task) bool {
	return t.Status.State == swarm.TaskStateRunning && t.Status.Err != "" && isWanted(t)
}

// Held reports whether the container of a task runs, and only its node's own check keeps the task starting. A node that
// waits for the health check of an image reports no process.
func Held(t *swarm.Task) bool {
	c := t.Status.ContainerStatus
	if t.Status.State != swarm.TaskStateStarting || c == nil || c.PID == 0 {
		return false
	}
	return !HasHealthCheck(&t.Spec) ||
		statuscode.First(t.Status.Err, statuscode.NotReadyYet, statuscode.ReadyTimeout) != nil
}

// Overdue reports whether a starting task has used up the retries of its health check, and is left running in case it
// is only slow. For an update, it has failed.
func Overdue(t *cluster.Task) bool {
	return t.Status.State == swarm.TaskStateStarting && statuscode.CauseOf(t) == cluster.CauseHealthOverdue
}

// Waits returns what holds up a service whose tasks show no failure, or "": the check of a starting task, or, while all
// up-to-date tasks run, what its update waits for.
func Waits(svc swarm.Service, current []swarm.Task) string {
	allRun := len(current) > 0
	for _, t := range current {
		if t.Status.State == swarm.TaskStateStarting && t.Status.Err != "" || Unreachable(t) {
			return t.Status.Err
		}
		allRun = allRun && t.Status.State == swarm.TaskStateRunning
	}
	if u := svc.UpdateStatus; allRun && u != nil && u.State == swarm.UpdateStateUpdating &&
		!cluster.HasDomain(svc.Spec.Labels) && u.Message != statuscode.InProgress.Text("update") {
		return u.Message // with a domain, it may be a note about the error rate
	}
	return ""
}

// NeedsDecision reports whether a task waits until a person says which data it is to start with.
func NeedsDecision(t swarm.Task) bool {
	return t.Status.State == swarm.TaskStatePending && statuscode.First(t.Status.Err,
		statuscode.VolumeUndecided, statuscode.VolumeLost, statuscode.VolumeExcluded) != nil
}

// HasHealthCheck reports whether a spec has a health check. Only the agent knows that of an image.
func HasHealthCheck(spec *swarm.TaskSpec) bool {
	c := spec.ContainerSpec
	return c != nil && c.Healthcheck != nil && len(c.Healthcheck.Test) > 0 && c.Healthcheck.Test[0] != "NONE"
}

// IsUpdating reports whether an update or a rollback of the service is under way.
func IsUpdating(svc swarm.Service) bool {
	u := svc.UpdateStatus
	return u != nil && (u.State == swarm.UpdateStateUpdating || u.State == swarm.UpdateStateRollbackStarted)
}

// IsPaused reports whether an update or a rollback is paused. u may be nil.
func IsPaused(u *swarm.UpdateStatus) bool {
	return u != nil && (u.State == swarm.UpdateStatePaused || u.State == swarm.UpdateStateRollbackPaused)
}

func isWanted(t swarm.Task) bool {
	return t.DesiredState != swarm.TaskStateShutdown && t.DesiredState != swarm.TaskStateRemove
}

// Current returns for each replica the newest task that is to run, or else its last one. It leaves out the nodes
// that a global service has left.
func Current(svc swarm.Service, tasks []swarm.Task) (current []swarm.Task) {
	bySlot := make(map[string]swarm.Task)
	for _, t := range tasks {
		slot := SlotIn(svc, t)
		old, ok := bySlot[slot]
		better := !ok || isWanted(t) && !isWanted(old) ||
			isWanted(t) == isWanted(old) && wallclock.CompareTasks(&old, &t) < 0
		if better && !IsObsolete(svc, t) {
			bySlot[slot] = t
		}
	}
	for _, slot := range slices.Sorted(maps.Keys(bySlot)) {
		t := bySlot[slot]
		endedItself := HasFailed(t) || t.Status.State == swarm.TaskStateComplete
		if svc.Spec.Mode.Global == nil && svc.Spec.Mode.GlobalJob == nil || isWanted(t) ||
			endedItself && (svc.JobStatus != nil || mayRunOut(t.Spec.RestartPolicy, t.Status.State)) {
			current = append(current, t)
		}
	}
	return current
}

// mayRunOut reports whether a restart policy can be the reason that a task in this state has no successor.
func mayRunOut(p *swarm.RestartPolicy, end swarm.TaskState) bool {
	return p != nil && (p.Condition == swarm.RestartPolicyConditionNone || p.MaxAttempts != nil && *p.MaxAttempts > 0 ||
		p.Condition == swarm.RestartPolicyConditionOnFailure && end == swarm.TaskStateComplete)
}
