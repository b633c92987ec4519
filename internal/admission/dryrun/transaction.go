package dryrun

import "github.com/miniswarm/miniswarm/cluster"

// Commit makes changes that are checked already, all at once, as the rollback of a stack does.
func (s *Simulation) Commit(changes []cluster.Change) error {
	for _, c := range changes {
		if n, ok := c.Object.(*cluster.Network); ok {
			s.answer.Networks = append(s.answer.Networks, n.Spec.Name)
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
		s.answer.Services = append(s.answer.Services, p)
	}
	return s.World.Commit(changes...)
}
