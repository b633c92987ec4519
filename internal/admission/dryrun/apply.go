package dryrun

import (
	"errors"
	"fmt"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// This file has two more ways to change a simulated cluster (a world), besides Simulation.Apply in simulate.go: from
// specs that are not normalized yet, and from a finished transaction.

// ApplyTo changes the services of a simulated world, with the defaults and the checks of the API. The world takes over
// the specs in req.
func ApplyTo(w *simulate.World, req *Request) error {
	_, err := ApplyWithNotes(w, req)
	return err
}

// ApplyWithNotes is [ApplyTo] that also returns the notes that a dry run prints for the services.
func ApplyWithNotes(w *simulate.World, req *Request) (notes []string, err error) {
	for i := range req.Services {
		spec := &req.Services[i].Spec
		if err := specs.Normalize(spec, specs.MaxAPIVersion); err != nil {
			return nil, fmt.Errorf("service %s: %w", spec.Name, withoutCode(err))
		}
	}
	s := In(w)
	if err := s.Apply(req); err != nil {
		return nil, withoutCode(err)
	}
	for _, p := range s.response.Services {
		notes = append(notes, p.Notes...)
	}
	return notes, nil
}

// withoutCode removes the gRPC code with which Docker's errors begin.
func withoutCode(err error) error {
	if text := apierror.WithoutRPCCode(err.Error()); text != err.Error() {
		return errors.New(text)
	}
	return err
}

// Commit makes changes that are checked already, all at once, as the rollback of a stack does.
func (s *Simulation) Commit(changes []cluster.Change) error {
	for _, c := range changes {
		if n, ok := c.Object.(*cluster.Network); ok {
			s.response.Networks = append(s.response.Networks, n.Spec.Name)
		}
		if c.Kind != cluster.KindService {
			continue
		}
		old := s.before.Service(c.ID)
		svc, _ := c.Object.(*cluster.Service)
		p := ServicePlan{ID: c.ID}
		switch {
		case svc == nil:
			p.Name, p.Action = old.Spec.Name, "remove"
		case old == nil:
			p.Name, p.Action = svc.Spec.Name, "create"
		default:
			p.Name, p.Action, p.Changes = svc.Spec.Name, "update", fieldChanges(old.Spec, svc.Spec)
			if p.Changes == nil {
				p.Action = "none"
			}
		}
		s.response.Services = append(s.response.Services, p)
	}
	return s.commit(changes...)
}
