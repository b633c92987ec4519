package releases

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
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
		if s.roleIn(r, spec.Name) == roleMigration {
			names = append(names, spec.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkUnambiguous refuses to choose among releases if the choice depends on whether a service is a migration. A wrong
// guess would either run a migration again, or go back too far and leave a worker down.
func (s *Stack) checkUnambiguous(candidates []*cluster.Release) error {
	r := s.lastAmbiguous(candidates)
	if r == nil {
		return nil
	}
	name := r.AssumedMigration
	version := &cluster.Service{Service: swarm.Service{Spec: *specNamed(r.Services, name)}}
	startsIt := func(other *cluster.Release) bool { return isUnfinished(other, version) }
	alternative := "deploy a fix"
	if good := lastSuccess(slices.DeleteFunc(slices.Clone(candidates), startsIt)); good != nil {
		alternative = fmt.Sprintf("run 'miniswarm stack rollback %s %d'", s.name, good.Number)
	}
	return apierror.Conflict("cannot choose a release: %s failed after release %d had succeeded, "+
		"and may be a worker or a long migration. If it is a worker, "+
		"'miniswarm stack rollback %s %[2]d' starts it again. If it is a migration, %[4]s",
		name, r.Number, s.name, alternative)
}

// lastAmbiguous returns the release that would be the last good one if its failed migration were a worker, or nil.
func (s *Stack) lastAmbiguous(history []*cluster.Release) *cluster.Release {
	good := lastSuccess(history)
	for _, r := range slices.Backward(history) {
		if r == good {
			break
		}
		name := r.AssumedMigration
		if specNamed(r.Services, name) != nil && s.roleIn(r, name) != roleMigration {
			return r
		}
	}
	return nil
}

// noteUnfinishedStep tells the user if a restored service may be a migration.
func (b *rollback) noteUnfinishedStep(svc *cluster.Service) {
	mayBeOne := outcome.IsStep(b.snap, svc) || b.wasMigration(b.to, svc) || b.wasMigration(b.newest(), svc)
	if mayBeOne && !outcome.IsStopped(&svc.Spec) {
		b.notef("%s is restored as a worker, because it did not complete in release %d. "+
			"If it is a migration, it may run again.", svc.Spec.Name, b.to.Number)
	}
}

// notePossibleWorker tells the user if a service that is left out has run like a worker since it last completed.
func (b *rollback) notePossibleWorker(name string) {
	for _, r := range slices.Backward(b.history) {
		switch {
		case slices.Contains(r.Once, name):
			return
		case slices.Contains(r.LongRunning, name) && b.roleIn(r, name) != roleMigration:
			b.notef("If %s is a worker, deploy it again with 'restart: always'.", name)
			return
		}
	}
}
