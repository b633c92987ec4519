package releases

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/restriction"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// keepRestrictions gives an earlier spec the access restrictions and host addresses of its service, and those of the
// services that have its domains or ports now. It refuses to choose between restrictions that differ.
func (b *rollback) keepRestrictions(spec *swarm.ServiceSpec) error {
	had := domain.Of(spec)
	owners := domain.Owners(b.snap, "")
	isTaken := func(now cluster.Domain) bool {
		return slices.ContainsFunc(had, func(d cluster.Domain) bool {
			if now.Name == domain.WildcardOf(d.Name) {
				return slices.ContainsFunc(domain.Displaced(owners, d), now.SameRoute)
			}
			return d.SameRoute(now) || owners[domain.Route(d)] == nil && domain.Covers(now, d)
		})
	}
	then, later := *spec, b.laterVersions(spec.Name)
	if b.snap.ServiceNamed(spec.Name) == nil && len(later) > 0 { // it was pruned
		spec.Labels, _ = settings.RestrictionsAfterRollback(spec.Labels, later[0].Labels)
	}
	earlier := spec.Labels
	for _, label := range domain.Restrictions {
		var from *cluster.Service
		for _, svc := range b.services {
			if !domain.HasRestriction(svc, label) ||
				svc.Spec.Name != spec.Name && !slices.ContainsFunc(domain.Of(&svc.Spec), isTaken) {
				continue
			}
			kept, _ := settings.RestrictionsAfterRollback(earlier, svc.Spec.Labels)
			if b.ByKey {
				kept = restriction.Pinned(b.snap, svc, kept)
			}
			if from != nil && kept[label] != spec.Labels[label] {
				return fmt.Errorf("it would replace %s and %s, whose labels %s differ: "+
					"give both the same value first, or deploy the earlier file", from.Spec.Name, svc.Spec.Name, label)
			}
			spec.Labels, _ = domain.KeepRestrictions(spec.Labels, map[string]string{label: kept[label]})
			from = svc
		}
		if from == nil && earlier[label] != "" {
			b.notef("The %s.", rules.Restored(spec.Name, label))
		}
	}
	var own, ofStack []swarm.PortConfig
	for _, svc := range b.services {
		if svc.Spec.Name == cmp.Or(b.oldNames[spec.Name], spec.Name) {
			own = restriction.Ports(&svc.Spec)
		}
		ofStack = append(ofStack, restriction.Ports(&svc.Spec)...)
	}
	for _, version := range later { // a port that is unpublished by now returns as it was last
		known := own
		for _, p := range restriction.Ports(version) {
			if !slices.ContainsFunc(known, func(q swarm.PortConfig) bool { return q.TargetPort == p.TargetPort }) {
				own = append(slices.Clip(own), p)
			}
		}
	}
	restriction.KeepHostAddresses(spec, own, ofStack, nil)
	for _, note := range rules.KeptByRollback(*spec, then) {
		b.keepsRestrictions = true
		b.notef("The %s.", note)
	}
	return nil
}

// laterVersions returns the specs that a service has had after the release to restore, the newest first.
func (b *rollback) laterVersions(name string) (later []*swarm.ServiceSpec) {
	for _, r := range slices.Backward(b.history[indexOf(b.history, b.to.ID)+1:]) {
		if spec := specNamed(r.Services, name); spec != nil {
			later = append(later, spec)
		}
	}
	return later
}
