package releases

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file finds the services that a rollback must not run again. A release's Once lacks a migration that has failed,
// unless others depend on it.

// migrationsOf returns the ordered names of a release's migrations.
func (s *Stack) migrationsOf(r *cluster.Release) []string {
	if r.State == cluster.ReleaseSucceeded {
		return r.Once
	}
	names := slices.Clone(r.Once)
	for _, spec := range r.Services {
		version := &cluster.Service{Service: swarm.Service{Spec: spec}}
		if spec.Name == r.RetriedMigration || s.wasMigration(r, version) && s.hasExited(r, version) {
			names = append(names, spec.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// hasExited reports whether the task history shows that r's version of a service has ended as a migration does.
func (s *Stack) hasExited(r *cluster.Release, version *cluster.Service) bool {
	svc := s.snap.ServiceNamed(version.Spec.Name)
	if svc == nil {
		return false
	}
	for t := range s.snap.TasksOfService(svc.ID) {
		exited := t.Status.State == swarm.TaskStateComplete || t.Status.State == swarm.TaskStateFailed
		inTime := tasktime.Reported(t).Sub(r.CreatedAt) < longestMigration
		if different, _ := t.Differs(version); !different && exited && inTime {
			return true
		}
	}
	return s.hasFinalFailure(r, svc)
}

// noteUnfinishedStep tells the user if a restored service may be a migration.
func (b *rollback) noteUnfinishedStep(svc *cluster.Service) {
	mayBeOne := outcome.IsStep(b.snap, svc) || b.wasMigration(b.to, svc) || b.wasMigration(b.newest(), svc)
	if mayBeOne && !outcome.IsStopped(&svc.Spec) {
		b.notef("%s is restored as a worker, because it did not complete in release %d. "+
			"If it is a migration, it may run again.", svc.Spec.Name, b.to.Number)
	}
}
