package specs

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// This file implements renaming a service. A stack's new service that takes the domain of a removed service is the same
// service under a new name. It is updated in place, so the update order, the failure action and the access restrictions
// apply as in any other update.

// ShareDomain reports whether two specs have a name and path in common.
func ShareDomain(a, b *swarm.ServiceSpec) bool {
	ofB := domain.Of(b)
	return slices.ContainsFunc(domain.Of(a), func(d cluster.Domain) bool { return slices.ContainsFunc(ofB, d.SameRoute) })
}

// MayRename reports whether an update from old to spec may change the service's name.
func MayRename(old, spec *swarm.ServiceSpec) bool {
	stack := old.Labels[cluster.LabelStack]
	sameStack := stack != "" && stack == spec.Labels[cluster.LabelStack]
	return sameStack && ModeName(old.Mode) == ModeName(spec.Mode) && ShareDomain(old, spec)
}

// Renames returns the old names of the services that are renamed if a stack gets exactly the wanted ones, by new name.
func Renames(deployed, wanted []swarm.ServiceSpec) map[string]string {
	gone := make(map[string]*swarm.ServiceSpec)
	for i := range deployed {
		gone[deployed[i].Name] = &deployed[i]
	}
	var added []*swarm.ServiceSpec
	for i := range wanted {
		if gone[wanted[i].Name] == nil {
			added = append(added, &wanted[i])
		}
		delete(gone, wanted[i].Name)
	}
	oldNames := make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(gone)) {
		if i := slices.IndexFunc(added, func(spec *swarm.ServiceSpec) bool { return MayRename(gone[name], spec) }); i >= 0 {
			oldNames[added[i].Name] = name
			added = slices.Delete(added, i, i+1)
		}
	}
	return oldNames
}

// KeepNameOnRollback gives the previous spec the service's name. Another service may take the old one, and an automatic
// rollback could then never be stored.
func KeepNameOnRollback(svc *cluster.Service) {
	if svc.PreviousSpec != nil && svc.PreviousSpec.Name != svc.Spec.Name {
		svc.PreviousSpec = new(*svc.PreviousSpec)
		svc.PreviousSpec.Name = svc.Spec.Name
	}
}
