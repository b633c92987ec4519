package orchestrator

import (
	"cmp"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/https/restriction"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// A failed update's failure action is a pause or an automatic rollback to the previous spec. A migration that is still
// running postpones the rollback. updatefailure.go decides when failed tasks fail an update.

// FailUpdate returns a service whose last update is paused or rolled back, as its settings say. It is for failures that
// tasks do not show, or show only after the update has completed. why continues the words "update paused".
func FailUpdate(snap *cluster.Snapshot, s *cluster.Service, why string) *cluster.Service {
	failed := reopened(s)
	rollBack := updateConfig(&service{obj: failed}).FailureAction == swarm.UpdateFailureActionRollback
	failUpdate(snap, failed, rollBack, why, "", s.UpdatedAt) // if the rollback must wait, the planner looks again
	return failed
}

// PauseUpdate is [FailUpdate] for a service that must not be rolled back.
func PauseUpdate(snap *cluster.Snapshot, s *cluster.Service, why string) *cluster.Service {
	failed := reopened(s)
	failUpdate(snap, failed, false, why, "", s.UpdatedAt)
	return failed
}

// RecoverUpdate returns a service whose paused update has reached all replicas and come to work after all.
func RecoverUpdate(snap *cluster.Snapshot, s *cluster.Service, now time.Time) *cluster.Service {
	next := reopened(s)
	status := *next.UpdateStatus
	state, word := swarm.UpdateStateCompleted, "update"
	if status.State == swarm.UpdateStateRollbackStarted {
		state, word = swarm.UpdateStateRollbackCompleted, "rollback"
	}
	status.State, status.CompletedAt = state, &now
	status.Message = statuscode.Completed.Text(word) + "; it recovered after a pause"
	statuscode.SetUpdate(next, status, cluster.UpdateDetails{})
	return next
}

// reopened returns a copy of a service whose last update or rollback is under way again.
func reopened(s *cluster.Service) *cluster.Service {
	status := *cmp.Or(s.UpdateStatus, &swarm.UpdateStatus{}) // an update that replaces no task has none
	status.StartedAt, status.CompletedAt = cmp.Or(status.StartedAt, new(s.UpdatedAt)), nil
	switch status.State {
	case swarm.UpdateStateRollbackStarted, swarm.UpdateStateRollbackPaused, swarm.UpdateStateRollbackCompleted:
		status.State = swarm.UpdateStateRollbackStarted
	default:
		status.State = swarm.UpdateStateUpdating
	}
	next := *s
	next.UpdateStatus = &status
	return &next
}

// rollBackIfDue rolls back an update that is paused only because of a migration, once that has exited.
func rollBackIfDue(tx *draft, s *service) {
	before := statuscode.UpdateOf(s.obj)
	if !before.RollbackDue {
		return
	}
	if outcome.RunningMigration(tx.snap, s.obj, tx.now) != "" {
		tx.timers.set(timerKey{s.id, wholeService}, tx.now.Add(dependencyPoll))
		return
	}
	c := tx.editService(s)
	failUpdate(tx.snap, c, true, before.Why, before.FailedTask, tx.now)
	details := statuscode.UpdateOf(c)
	details.BrokeDomain, details.ErrorRate = before.BrokeDomain, before.ErrorRate
	statuscode.SetUpdate(c, *c.UpdateStatus, details)
	tx.record(Decision{Kind: Update, ServiceID: s.id, Reason: c.UpdateStatus.Message})
}

// failUpdate takes the failure action on c, which is a copy of a service. Every failure goes through it.
func failUpdate(snap *cluster.Snapshot, c *cluster.Service, rollBack bool, why, failedTask string, now time.Time) {
	rollBack = rollBack && c.PreviousSpec != nil
	migration := outcome.RunningMigration(snap, c, now)
	status, details := *c.UpdateStatus, cluster.UpdateDetails{FailedTask: failedTask}
	did, note := statuscode.Paused.Text("update"), ""
	switch {
	case status.State == swarm.UpdateStateRollbackStarted:
		did = statuscode.Paused.Text("rollback")
		status.State = swarm.UpdateStateRollbackPaused
	case rollBack && abandonsRestriction(snap, c):
		status.State = swarm.UpdateStatePaused
		note = "; a rollback would give up a restricted domain, so an administrator has to run " +
			"'miniswarm service rollback " + c.Spec.Name + "'"
	case rollBack && migration != "":
		status.State = swarm.UpdateStatePaused
		details.RollbackDue, details.Why = true, why
		note = "; its rollback begins when the migration " + migration + " has exited"
	case rollBack:
		did = statuscode.RolledBack.Text()
		status.State = swarm.UpdateStateRollbackStarted
		failed := *c
		RestorePreviousSpec(c)
		note = dropTakenDomains(snap, c)
		note += dropRestrictedPaths(snap, &failed, c)
		note += proxyPortsNote(snap, c)
		details.RolledBack, details.Why = true, why+note
		c.PreviousSpec, c.PreviousSpecVersion, c.PreviousRegistryAuth = nil, swarm.Version{}, ""
	default:
		// Without a previous spec there is nothing to roll back to. Swarm leaves such an update "updating" for ever.
		status.State = swarm.UpdateStatePaused
	}
	status.Message = did + " " + why + note
	statuscode.SetUpdate(c, status, details)
}

// RestorePreviousSpec exchanges the current and the previous spec of a service, which must have one. A rollback never
// widens access, and keeps the newer login for the same registry, because the earlier one may have expired.
func RestorePreviousSpec(s *cluster.Service) {
	was := *s
	s.Spec = settings.KeepScaled(*was.PreviousSpec, &was.Spec)
	if was.HasCanary() { // it may have lasted for days, and the load may need the present replicas
		s.Spec.Mode, s.CanarySlots = was.Spec.Mode, nil
	}
	s.Spec.Labels, _ = settings.RestrictionsAfterRollback(s.Spec.Labels, was.Spec.Labels)
	s.Spec.Labels = volumeplace.GroupAfterRollback(s.Spec.Labels, was.Spec.Labels)
	s.Spec.Labels = hostdata.Inherit(&s.Spec, was.Spec.Labels)
	keptPorts := restriction.KeepHostAddresses(&s.Spec, restriction.Ports(&was.Spec), nil, nil)
	if was.RegistryAuth == "" || !imageref.SameRegistry(&was.Spec, &s.Spec) {
		s.RegistryAuth = was.PreviousRegistryAuth
	}
	s.SpecVersion = was.PreviousSpecVersion
	if len(keptPorts) > 0 || s.RegistryAuth != was.PreviousRegistryAuth {
		s.SpecVersion = was.Version // all tasks of one version have the same ports and login
	}
	s.PreviousSpec, s.PreviousSpecVersion, s.PreviousRegistryAuth = &was.Spec, was.SpecVersion, was.RegistryAuth
}
