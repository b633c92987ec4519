package converge

import (
	"cmp"
	"errors"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file has the advice that a command prints when a service does not converge. The advice depends on the command:
// OfRelease is set for a stack deployment, and FailFast if a rollback follows the first failure. The ready timeout is
// how long a new replica may take to meet the baseline: to listen and respond as the last good version did.

// taskHints say what to do about frequent errors of tasks. The first row that fits counts.
var taskHints = []struct {
	code *statuscode.Code
	hint string
}{
	// It comes first, because the error has the check's output, which may be any text.
	{statuscode.Unhealthy, "If it is just slow to start, raise --health-start-period, or in a stack the label " +
		"miniswarm.update.ready-timeout under deploy."},
	{statuscode.PullRefused, "Check the image's name. For a private image, run 'docker login', then add " +
		"--with-registry-auth.\n" + advice.PushImage},
	{statuscode.NoBindSource, "The path must exist on every node; a named volume needs no path."},
	{statuscode.OverMemoryLimit, "Raise --limit-memory, or deploy.resources.limits.memory in a Compose file."},
	{statuscode.NodeOutOfMemory, "Free memory on that node by scaling a service down, or add memory or a node."},
	{statuscode.WaitsForVolume, "The replica starts as soon as that node can take it."},
}

// taskHint returns what to do about the state of a task, or "".
func (m *serviceMonitor) taskHint(t swarm.Task) string {
	if exitedCleanly(t) {
		return cmp.Or(m.initStepAdvice,
			"If the program is meant to exit, use the mode replicated-job or the restart condition on-failure.")
	}
	for _, row := range taskHints {
		if row.code.In(t.Status.Err) {
			return row.hint
		}
	}
	return ""
}

// nextStep says what becomes of a service whose wait has ended with err because of t, and what to do. It may return "".
func (w Waiter) nextStep(svc swarm.Service, t swarm.Task, err error) string {
	name, failsRequests := svc.Spec.Name, errorrate.Failed(&cluster.Service{Service: svc})
	u := svc.UpdateStatus
	isPaused := svc.JobStatus == nil && u != nil && u.State == swarm.UpdateStatePaused && !statuscode.IsCanary(u)
	switch {
	case isPaused && !w.OfRelease && !w.FailFast && statuscode.ReadyTimeout.In(t.Status.Err):
		return w.readyTimeoutHint(svc, t) +
			"\nIf the cause was outside the service, 'miniswarm service update --force " + name + "' tries again."
	case errors.Is(err, outcome.ErrNotReady) && isRunning(t) && !w.FailFast:
		return "The replicas keep running. " + w.readyTimeoutHint(svc, t)
	case errors.Is(err, outcome.ErrNotReady), statuscode.ReadyTimeout.In(t.Status.Err):
		return w.readyTimeoutHint(svc, t)
	case errors.Is(err, outcome.ErrNoExit):
		return "It keeps running. If it is a migration, depend on it with 'condition: service_completed_successfully'. " +
			"If it is a worker, set 'restart: always', and fix or disable its health check, which may be the image's."
	case w.FailFast:
		return w.acceptHint(svc, t)
	case failsRequests && w.OfRelease: // a release ends with its own advice
		return "The new replicas get requests only if no old one is left."
	case failsRequests:
		return "The new replicas get requests only if no old one is left. Roll back with 'miniswarm service rollback " +
			name + "', or fix the cause and update again; --update-max-error-rate off accepts them."
	case isPaused && !w.OfRelease:
		return "Fix the cause and update again, or roll back with 'miniswarm service rollback " + name + "'."
	case exitedCleanly(t), statuscode.WaitsForVolume.In(t.Status.Err): // more time would not help
	case errors.Is(err, timeout.ErrExpired):
		return joinLines("The cluster keeps trying. If the service only needs more time, use a longer --timeout.",
			w.acceptHint(svc, t))
	case errors.Is(err, outcome.ErrKeepsFailing), errors.Is(err, outcome.ErrBlocked):
		return "The cluster keeps trying. If the problem is temporary, set --timeout to wait longer."
	case errors.Is(err, outcome.ErrNoDomainPort) && !w.OfRelease:
		return "Specify the port with 'miniswarm service update --domain-add NAME:PORT " + name + "'."
	case errors.Is(err, outcome.ErrNoRestart):
		return "Fix the cause; 'miniswarm service update --force " + name + "' then restarts all replicas."
	}
	return ""
}

// stoppedHint says that a rollback has also undone the scaling that started a service. Otherwise it returns "".
func stoppedHint(svc swarm.Service) string {
	state := cmp.Or(svc.UpdateStatus, &swarm.UpdateStatus{}).State
	wentBack := state == swarm.UpdateStateRollbackStarted || state == swarm.UpdateStateRollbackCompleted
	if !wentBack || !outcome.IsStopped(&svc.Spec) {
		return ""
	}
	return "The service has 0 replicas again. To start it, run 'miniswarm service scale " + svc.Spec.Name + "=N'."
}

// readyTimeoutHint names the setting as the user's command spells it.
func (w Waiter) readyTimeoutHint(svc swarm.Service, t swarm.Task) string {
	setting := "--update-ready-timeout"
	if w.OfRelease {
		setting = "the label miniswarm.update.ready-timeout under deploy"
	}
	return joinLines("If it only needs more time, raise "+setting+".", w.acceptHint(svc, t))
}

// acceptHint says how to accept a version that deliberately drops a port or a page. It returns "" if t has another
// problem: the setting does not excuse a failing health check.
func (w Waiter) acceptHint(svc swarm.Service, t swarm.Task) string {
	const intended, restore = "If this is intended, ", " Then restore the setting, so that later updates are checked."
	missesBaseline := outcome.Held(&t) && t.Status.Err != "" || statuscode.ReadyTimeout.In(t.Status.Err)
	switch {
	case !missesBaseline && !outcome.Unreachable(t):
		return ""
	case w.OfRelease:
		return intended + "deploy once with miniswarm.update.ready-timeout=off in deploy.labels." + restore
	case svc.UpdateStatus != nil && statuscode.UpdateIn(svc.UpdateStatus).RolledBack:
		return intended + "repeat the update with --update-ready-timeout off." + restore
	}
	return intended + "'miniswarm service update --update-ready-timeout off " + svc.Spec.Name + "' accepts it." + restore
}

// downtimeHint returns the setting that would have kept a service up, if its update has stopped all old replicas.
func (w Waiter) downtimeHint(svc swarm.Service, tasks []swarm.Task) string {
	if svc.UpdateStatus == nil || svc.UpdateStatus.StartedAt == nil || !couldStartFirst(svc) {
		return ""
	}
	since := cmp.Or(w.Since, *svc.UpdateStatus.StartedAt)
	stopped, serving := false, false
	for _, t := range tasks {
		if t.Labels[replicadata.LabelPaths] != "" { // a VOLUME of the image, whose last writes start-first would lose
			return ""
		}
		stopped = stopped || t.Status.State == swarm.TaskStateShutdown && t.UpdatedAt.After(since)
		serving = serving || isRunning(t) && t.CreatedAt.Before(since)
	}
	const hint = "The old replicas were stopped first. To keep them until the new ones are ready, add"
	switch {
	case !stopped || serving:
		return ""
	case w.OfRelease:
		return hint + ":\n    deploy:\n      update_config:\n        order: start-first"
	}
	return hint + " --update-order start-first."
}

// couldStartFirst reports whether a service stops its old replicas first, although they could run beside new ones.
func couldStartFirst(svc swarm.Service) bool {
	if members.Possible(&svc.Spec) {
		return false
	}
	task := svc.Spec.TaskTemplate
	holdsData := func(m mount.Mount) bool { return !m.ReadOnly && m.Type != mount.TypeTmpfs }
	holdsPort := func(p swarm.PortConfig) bool { return p.PublishMode == swarm.PortConfigPublishModeHost }
	return svc.Spec.Mode.Replicated != nil &&
		(svc.Spec.UpdateConfig == nil || svc.Spec.UpdateConfig.Order != swarm.UpdateOrderStartFirst) &&
		(task.ContainerSpec == nil || !slices.ContainsFunc(task.ContainerSpec.Mounts, holdsData)) &&
		(task.Placement == nil || task.Placement.MaxReplicas == 0) &&
		!slices.ContainsFunc(svc.Endpoint.Ports, holdsPort)
}
