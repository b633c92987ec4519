package admit

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/internal/https/restriction"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file authorizes the published ports and domains of a deploy key's services. A grant has the key's permissions.
// Each check returns a denial, or nil if it allows the spec.

// ports authorizes the ports that a deploy key publishes. It allows ports of the routing mesh that the key's
// permissions list, or that the stack has already published at the same addresses.
func (az *authorizer) ports(stack string, spec *swarm.ServiceSpec) *denial {
	for i, p := range restriction.Ports(spec) {
		field := fmt.Sprintf("EndpointSpec.Ports[%d].", i)
		if f := oneOf(field+"PublishMode", p.PublishMode, swarm.PortConfigPublishModeIngress); f != nil {
			return f
		}
		publishesIt := func(other *swarm.ServiceSpec) bool { return publishesSamePort(other, spec, p) }
		name := fmt.Sprintf("%d/%s", p.PublishedPort, cluster.Transport(p))
		switch {
		case az.stackHasUsed(stack, publishesIt):
		case p.PublishedPort == 0:
			return &denial{field + "PublishedPort", "deploy keys may not publish an automatically assigned port",
				"specify a port, or " + deployOnce}
		case !slices.Contains(az.grant.Ports, name):
			return &denial{field + "PublishedPort", fmt.Sprintf("port %s is new to stack %s", name, stack),
				deployOnce + ", or allow it with " + grants.Command(az.grant, cluster.Grant{Ports: []string{name}})}
		}
	}
	return nil
}

// publishesSamePort reports whether other already publishes the port p of spec.
func publishesSamePort(other, spec *swarm.ServiceSpec, p swarm.PortConfig) bool {
	return slices.ContainsFunc(restriction.Ports(other), func(q swarm.PortConfig) bool {
		if q.PublishedPort != p.PublishedPort || q.Protocol != p.Protocol || q.PublishMode != p.PublishMode {
			return false
		}
		if p.PublishedPort != 0 {
			return true
		}
		// Each port without a number takes another free one, so a service may keep such a port but not add one.
		return other.Name == spec.Name && q == p && len(restriction.Ports(other)) >= len(restriction.Ports(spec))
	})
}

// domains authorizes the routes (domain and path) that a deploy key claims. It allows those that the key's permissions
// list or that the stack has already used. Unless another stack shares the domain, it also allows longer paths below
// them, and the names below a granted wildcard.
func (az *authorizer) domains(stack string, spec *swarm.ServiceSpec) *denial {
	claimed := domain.Claimed(spec)
	if len(claimed) == 0 {
		return nil
	}
	granted, owners := restriction.Granted(az.grant), domain.Owners(az.snap, "")
	for _, d := range claimed {
		reason := ""
		if !az.ownsRoute(stack, granted, d) {
			reason = "is new to stack " + stack
		} else if restriction.TakesFromOtherStack(az.snap, owners, az.grant, stack, d) {
			reason = "would take requests from a service outside stack " + stack
		}
		if reason != "" {
			label := cluster.LabelDomain
			if !slices.ContainsFunc(domain.Of(spec), d.SameRoute) {
				label = cluster.LabelDomainRedirect
			}
			return &denial{"Labels[" + label + "]", fmt.Sprintf("domain %s %s", domain.Route(d), reason),
				deployOnce + ", or allow it with " +
					grants.Command(az.grant, cluster.Grant{Domains: []string{domain.Route(d).String()}})}
		}
		if az.joinsRestrictedName(stack, owners, d) {
			return &denial{"Labels[" + cluster.LabelDomain + "]", fmt.Sprintf("domain %s would serve the other paths of "+
				"a name that has a restricted path outside stack %s", domain.Route(d), stack), deployOnce}
		}
		// A certificate serves all paths of its domain, so the stack must own the whole domain.
		if s := settings.DomainCertificate; s.Text(spec.Labels) != "" && !az.ownsName(stack, granted, claimed, d.Name) {
			return notForKeys("Labels["+s.Label+"]", "a certificate while the stack has only a part of "+d.Name)
		}
	}
	return nil
}

func (az *authorizer) ownsRoute(stack string, granted []cluster.Domain, d cluster.Domain) bool {
	isShared := az.isShared(stack, d.Name)
	covers := func(own cluster.Domain) bool {
		if own.SameRoute(d) {
			return true
		}
		return !isShared && domain.Covers(own, d)
	}
	if domain.IsWildcard(d.Name) { // older releases do not count
		return slices.ContainsFunc(granted, covers) || slices.ContainsFunc(restriction.Held(az.snap)[stack], covers)
	}
	coversByName := func(own cluster.Domain) bool { return own.Name == d.Name && covers(own) }
	return slices.ContainsFunc(granted, covers) || az.stackHasUsed(stack, func(s *swarm.ServiceSpec) bool {
		return slices.ContainsFunc(domain.Claimed(s), coversByName)
	})
}

// joinsRestrictedName reports whether a new wildcard would share an origin with another stack's restricted pages. Its
// scripts could read them in a visitor's browser.
func (az *authorizer) joinsRestrictedName(
	stack string, owners map[cluster.Domain]*cluster.Service, d cluster.Domain,
) bool {
	for route, svc := range owners {
		fallsThrough := domain.WildcardOf(route.Name) == d.Name && owners[cluster.Domain{Name: route.Name}] == nil
		if fallsThrough && StackOf(svc) != stack && cluster.HasRestrictedDomain(svc.Spec.Labels) {
			return !slices.ContainsFunc(restriction.Held(az.snap)[stack], d.SameRoute)
		}
	}
	return false
}

// ownsName reports whether all paths of a name are the stack's for as long as a service has the claimed routes.
func (az *authorizer) ownsName(stack string, granted, claimed []cluster.Domain, name string) bool {
	whole := cluster.Domain{Name: name}
	fallsToOthers := !slices.ContainsFunc(claimed, whole.SameRoute) && az.isShared(stack, domain.WildcardOf(name))
	return !fallsToOthers && !az.isShared(stack, name) && az.ownsRoute(stack, granted, whole)
}

// isShared reports whether a service outside the stack has this very name or wildcard, with any path.
func (az *authorizer) isShared(stack, name string) bool {
	hasIt := func(other *swarm.ServiceSpec) bool { return domain.HasName(domain.Claimed(other), name) }
	return az.serviceOutside(stack, hasIt) != nil
}
