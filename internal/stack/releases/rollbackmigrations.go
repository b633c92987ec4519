package releases

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file finds the services that a rollback must not run again. A release's Once lacks a migration that has failed
// or was interrupted, unless others depend on it, so the releases before it must tell.

// migrationsOf returns the ordered names of a release's migrations.
func (s *Stack) migrationsOf(r *cluster.Release) []string {
	names := slices.Clone(r.Once)
	for _, spec := range r.Services {
		if s.hasCompletedBefore(r, spec) && (r.State != cluster.ReleaseSucceeded || s.wasInterrupted(r, spec)) {
			names = append(names, spec.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// hasCompletedBefore reports whether a service that r runs was a known migration when r began.
func (s *Stack) hasCompletedBefore(r *cluster.Release, spec swarm.ServiceSpec) bool {
	history := s.history[:indexOf(s.history, r.ID)+1]
	return !outcome.IsStopped(&spec) && outcome.CanComplete(&spec) && outcome.CompletesIn(history, &spec)
}

// wasInterrupted reports whether a service of r was soon replaced, and a later version has completed. Without that
// completion, it may be a worker that r has repaired, and that a later release has broken again.
func (s *Stack) wasInterrupted(r *cluster.Release, spec swarm.ServiceSpec) bool {
	later, replacedAt := s.history[indexOf(s.history, r.ID)+1:], s.now
	replaces := func(other *cluster.Release) bool {
		next := specNamed(other.Services, spec.Name)
		return next == nil || !sameTasks(spec, *next)
	}
	if i := slices.IndexFunc(later, replaces); i >= 0 {
		replacedAt = later[i].CreatedAt
	}
	if outcome.HadTimeToComplete(&spec, r, replacedAt) {
		return false
	}
	if svc := s.snap.ServiceNamed(spec.Name); svc != nil && s.isDone(svc) {
		return true
	}
	return slices.ContainsFunc(later, func(other *cluster.Release) bool {
		return other.Restores == 0 && slices.Contains(other.Once, spec.Name) // a rollback only inherits the name
	})
}

// noteUnfinishedStep tells the user if a restored service may be a migration.
func (b *rollback) noteUnfinishedStep(svc *cluster.Service) {
	isStep := outcome.IsStep(b.snap, svc) && !outcome.IsStopped(&svc.Spec)
	if isStep || b.hasCompletedBefore(b.to, svc.Spec) {
		b.notef("%s is restored as a worker, because it did not complete in release %d. "+
			"If it is a migration, it may run again.", svc.Spec.Name, b.to.Number)
	}
}
