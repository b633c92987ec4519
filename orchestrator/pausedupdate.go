package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// The new spec of a paused update has failed, so a slot that still has the old spec keeps it when it needs a new task.
// The same applies while the first new replica of a service with ports or domains is starting, which may take minutes.

// keepsSpecOf reports whether the replacement of old gets old's spec instead of the service's current spec. In a paused
// rollback, old's spec is the one that failed, so it is not kept after a crash. Both specs must have the same local
// volume, because the current spec decides where the replica may run.
func keepsSpecOf(tx *draft, s *service, old *cluster.Task) bool {
	if s.mode.job() || !s.diffOf(old).different {
		return false
	}
	return withholdsNewSpec(tx, s, old) && !lacksSecretOrConfig(tx.snap, old.Spec.ContainerSpec) &&
		localVolume(old.Spec.ContainerSpec) == localVolume(s.obj.Spec.TaskTemplate.ContainerSpec)
}

// withholdsNewSpec reports whether the state of the update keeps the present spec from the slot of old.
func withholdsNewSpec(tx *draft, s *service, old *cluster.Task) bool {
	if updateState(s.obj) == swarm.UpdateStatePaused {
		return true
	}
	if paused(s.obj) && !usesAttempt(old) {
		return true // a rollback is paused, and old has not crashed
	}
	return awaitsFirstRunning(tx.snap, s) || awaitsTurn(tx, s, old)
}

// awaitsFirstRunning reports whether an update of a service with ports or domains has started a replica, and none runs
// yet.
func awaitsFirstRunning(snap *cluster.Snapshot, s *service) (started bool) {
	if updateState(s.obj) != swarm.UpdateStateUpdating || !outcome.HasPortOrDomain(&s.obj.Spec) {
		return false
	}
	for t := range snap.TasksOfService(s.id) {
		if t.Wanted() && !s.diffOf(t).different {
			if t.Running() {
				return false
			}
			started = started || !cluster.Before(t.Status.State, swarm.TaskStateStarting)
		}
	}
	return started
}

// lacksSecretOrConfig reports whether a secret or config of a container was removed, so that it cannot start again.
func lacksSecretOrConfig(snap *cluster.Snapshot, c *swarm.ContainerSpec) bool {
	noSecret := func(r *swarm.SecretReference) bool { return snap.Secret(r.SecretID) == nil }
	noConfig := func(r *swarm.ConfigReference) bool { return snap.Config(r.ConfigID) == nil }
	if c == nil {
		return false
	}
	return slices.ContainsFunc(c.Secrets, noSecret) || slices.ContainsFunc(c.Configs, noConfig)
}

// copySpec gives a new task the version of the service that old has.
func copySpec(t, old *cluster.Task) {
	t.Spec, t.SpecVersion, t.Endpoint = old.Spec, old.SpecVersion, old.Endpoint
	t.ServiceAnnotations, t.RegistryAuth, t.HostData = old.ServiceAnnotations, old.RegistryAuth, old.HostData
}

// modelForNewSlots returns a running task whose spec new slots get, or nil if they get the present one.
func modelForNewSlots(tx *draft, s *service) *cluster.Task {
	if updateState(s.obj) != swarm.UpdateStatePaused {
		return nil
	}
	for t := range tx.snap.TasksOfService(s.id) {
		if t.Running() && keepsSpecOf(tx, s, t) {
			return t
		}
	}
	return nil
}

// withdrawPaused stops a paused update's new tasks that do not run yet, if the slot's old task needs a restart.
// Otherwise a task with the failed spec would take over the slot.
func withdrawPaused(tx *draft, sl *slot) {
	needsRestart := func(t *cluster.Task) bool {
		if !t.Wanted() || !keepsSpecOf(tx, sl.service, t) {
			return false
		}
		return tx.stopReason(t) != "" && mayRestart(t, sl.tasks)
	}
	if !paused(sl.obj) || !slices.ContainsFunc(sl.tasks, needsRestart) {
		return
	}
	for i, t := range sl.tasks {
		if t.Wanted() && !t.Running() && !sl.diffOf(t).different {
			stopTask(tx, sl, i, Update, "the update is paused, so the replica keeps its version")
		}
	}
}
