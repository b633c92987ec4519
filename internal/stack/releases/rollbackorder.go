package releases

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file makes a stack's rollback follow depends_on. The first step changes only the services that wait for no
// other. The command then waits for their conditions, and requests each further step with continueRollback.

// holdBack takes the services that have to wait for others out of a rollback that has been planned as a whole.
func (b *rollback) holdBack() {
	var waiting []cluster.Dependency
	for _, svc := range b.response.Changed {
		waiting = append(waiting, b.awaitedBy(svc.Name)...)
	}
	stores := members.Find(slices.Values(b.services))
	waiting = slices.DeleteFunc(waiting, func(dep cluster.Dependency) bool {
		svc, on := b.snap.ServiceNamed(dep.Service), b.snap.ServiceNamed(dep.On)
		return svc != nil && on != nil && stores.SkipsDependency(svc, on.ID)
	})
	if len(waiting) == 0 {
		return
	}
	whole := b.changes
	first, err := b.planRollback(b.to, b.ids, func(name string) bool {
		return slices.ContainsFunc(waiting, func(dep cluster.Dependency) bool { return dep.Service == name })
	}, true)
	if err != nil {
		b.changes = whole
		b.notef("All services are rolled back at once, ignoring depends_on, " +
			"because one needs a port or a domain that another releases.")
		return
	}
	b.after, b.response.Changed, b.response.Waiting = first.after, first.response.Changed, waiting
}

// awaitedBy returns what a service has to wait for. A service that stays as it is passes on what it depends on, as in a
// deployment. It holds up nobody itself: a rollback must work while parts of the stack are broken.
func (b *rollback) awaitedBy(name string) (awaited []cluster.Dependency) {
	for through, i := []string{name}, 0; i < len(through); i++ {
		for _, dep := range b.to.DependsOn {
			switch {
			case dep.Service != through[i]:
			case b.restarts(dep.On):
				dep.Service = name
				awaited = append(awaited, dep)
			case !slices.Contains(through, dep.On):
				through = append(through, dep.On)
			}
		}
	}
	return awaited
}

// restarts reports whether a service gets new tasks, from this rollback or from one that was interrupted.
func (b *rollback) restarts(name string) bool {
	named := func(svc api.StackService) bool { return svc.Name == name }
	if slices.ContainsFunc(b.response.Kept, named) {
		return outcome.IsUpdating(b.after.ServiceNamed(name).Service)
	}
	return slices.ContainsFunc(b.response.Changed, named) && !slices.Contains(b.retried, name) &&
		!isScheduled(specNamed(b.to.Services, name))
}

// continueRollback changes the services whose wait is over.
func (s *Stack) continueRollback(req api.RollbackRequest, ids cluster.IDs) (api.RollbackResponse, error) {
	if err := checkNewest(s.snap, req.Continue); err != nil {
		return api.RollbackResponse{}, err
	}
	last := s.newest()
	if last == nil || last.ID != req.Continue || last.Written || s.numbered(last.Restores) == nil {
		return api.RollbackResponse{}, apierror.Conflict("stack %s has no rollback in progress", s.name)
	}
	to := s.numbered(last.Restores)
	b, err := s.planRollback(to, ids, func(name string) bool { return !slices.Contains(req.Ready, name) }, !req.Last)
	if err != nil { // they may need a port or a domain of a service that still waits
		b, err = s.planRollback(to, ids, nil, false)
	}
	return b.response, err
}
