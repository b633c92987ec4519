package orchestrator

import (
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/domain"
)

// dropTakenDomains removes the domains that other services have taken from a spec to which the service has rolled
// back. The API would refuse such a rollback, but after a failed update the replicas must go back all the same. It
// returns what to add to the message of the update.
func dropTakenDomains(snap *cluster.Snapshot, s *cluster.Service) (note string) {
	if !cluster.HasDomain(s.Spec.Labels) {
		return ""
	}
	owners := domain.Owners(snap, s.ID)
	isTaken := func(d cluster.Domain) bool { return owners[domain.Route(d)] != nil }
	for _, d := range domain.Of(&s.Spec) {
		if isTaken(d) {
			note += "; " + d.URL() + " stays with service " + owners[domain.Route(d)].Spec.Name
		}
	}
	s.Spec.Labels = domain.Without(s.Spec.Labels, isTaken)
	return note
}
