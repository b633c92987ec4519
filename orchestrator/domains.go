package orchestrator

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/restriction"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// This file keeps an automatic rollback from breaking the rules for domains, the host names that the reverse proxy
// serves. A route belongs to one service only. A restriction is basic auth or an IP allowlist, and a deploy key (a
// Grant with stacks) must not be able to remove or bypass one by making an update fail.

// dropTakenDomains removes the domains that other services have taken from a spec to which the service has rolled
// back. The API would refuse such a rollback, but after a failed update the replicas must go back all the same. It
// returns what to add to the message of the update.
func dropTakenDomains(snap *cluster.Snapshot, s *cluster.Service) (note string) {
	if !cluster.HasDomain(s.Spec.Labels) {
		return ""
	}
	owners := domain.Owners(snap, s.ID)
	isTaken := func(d cluster.Domain) bool { return owners[domain.Route(d)] != nil }
	for _, d := range domain.Claimed(&s.Spec) {
		if isTaken(d) {
			note += "; " + d.URL() + " stays with service " + owners[domain.Route(d)].Spec.Name
		}
	}
	s.Spec.Labels = domain.Without(s.Spec.Labels, isTaken)
	return note
}

// dropRestrictedPaths removes the routes that would bypass an administrator's restriction or a grant from a service
// that has rolled back from failed: a deploy key can make an update fail. It returns what to add to the message of the
// update.
func dropRestrictedPaths(snap *cluster.Snapshot, failed, s *cluster.Service) (note string) {
	isWeakened := func(from *cluster.Service) bool { return restriction.Weakened(snap, from, s) != "" }
	for _, d := range restriction.NewClaims(failed, s) {
		switch {
		case slices.ContainsFunc(restriction.Serving(snap, d), isWeakened):
			note += "; " + d.URL() + " is not restored, because another service restricts access to it"
		case exceedsGrants(snap, s.Spec.Labels[cluster.LabelStack], d):
			note += "; " + d.URL() + " is not restored, because it would take requests from a service outside the stack"
		default:
			continue
		}
		s.Spec.Labels = domain.Without(s.Spec.Labels, d.SameRoute)
	}
	return note
}

// exceedsGrants reports whether a stack has a deploy key that may not take a route's requests from another stack.
func exceedsGrants(snap *cluster.Snapshot, stack string, d cluster.Domain) bool {
	return snap.Cluster() != nil && slices.ContainsFunc(snap.Cluster().Grants, func(g cluster.Grant) bool {
		return slices.Contains(g.Stacks, stack) &&
			restriction.TakesFromOtherStack(snap, domain.Owners(snap, ""), &g, stack, d)
	})
}

// abandonsRestriction reports whether a rollback would give up a domain that an administrator has restricted, and that
// a deploy key could then serve without the restriction.
func abandonsRestriction(snap *cluster.Snapshot, s *cluster.Service) bool {
	deploys := func(g cluster.Grant) bool { return len(g.Stacks) > 0 }
	if c := snap.Cluster(); c == nil || !slices.ContainsFunc(c.Grants, deploys) {
		return false
	}
	earlier := *s
	earlier.Spec = *s.PreviousSpec
	return len(restriction.Abandoned(snap, s, &earlier)) > 0
}

// proxyPortsNote names a service that needs port 80 or 443 in another way than s: one has a domain, and the other
// publishes the port. The ports of s stay, because all tasks of one spec version must have the same.
func proxyPortsNote(snap *cluster.Snapshot, s *cluster.Service) string {
	publishes := func(s *cluster.Service) bool {
		return s.Spec.EndpointSpec != nil && slices.ContainsFunc(s.Spec.EndpointSpec.Ports, domain.OnProxyPort)
	}
	hasPort, hasDomain := publishes(s), cluster.HasDomain(s.Spec.Labels)
	if !hasPort && !hasDomain {
		return ""
	}
	clashes := func(other *cluster.Service) bool {
		if hasPort && cluster.HasDomain(other.Spec.Labels) {
			return true
		}
		return hasDomain && publishes(other)
	}
	rival := ""
	for other := range snap.Services() {
		if clashes(other) && other.ID != s.ID {
			rival = max(rival, other.Spec.Name) // the same one on every leader
		}
	}
	if rival == "" {
		return ""
	}
	return "; service " + rival + " needs port 80 or 443 as well, and only one of the two can answer: " +
		"give both a domain, or publish another port"
}
