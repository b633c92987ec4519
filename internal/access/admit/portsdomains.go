package admit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
)

func portsOf(spec *swarm.ServiceSpec) []swarm.PortConfig {
	if spec.EndpointSpec == nil {
		return nil
	}
	return spec.EndpointSpec.Ports
}

// ports allows the ports of the routing mesh that the grant names, or that the stack has had at the same addresses.
func (az *authorizer) ports(stack string, spec *swarm.ServiceSpec) *denial {
	for i, p := range portsOf(spec) {
		field := fmt.Sprintf("EndpointSpec.Ports[%d].", i)
		if f := oneOf(field+"PublishMode", p.PublishMode, swarm.PortConfigPublishModeIngress); f != nil {
			return f
		}
		hasIt := func(other *swarm.ServiceSpec) bool {
			return slices.ContainsFunc(portsOf(other), func(q swarm.PortConfig) bool {
				// Each port without a number takes another free one.
				return q.PublishedPort == p.PublishedPort && q.Protocol == p.Protocol && q.PublishMode == p.PublishMode &&
					(p.PublishedPort != 0 || other.Name == spec.Name && q == p && len(portsOf(other)) >= len(portsOf(spec)))
			})
		}
		name := fmt.Sprintf("%d/%s", p.PublishedPort, cluster.Transport(p))
		switch {
		case az.stackHasUsed(stack, hasIt):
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

// domains allows the routes that the grant names or that the stack has had, and longer paths below them as long as no
// other stack has a part of that name.
func (az *authorizer) domains(stack string, spec *swarm.ServiceSpec) *denial {
	granted, _ := domain.Parse(strings.Join(az.grant.Domains, ",")) // they were checked for the grant
	holds := func(meets func(cluster.Domain) bool) bool {
		return slices.ContainsFunc(granted, meets) ||
			az.stackHasUsed(stack, func(s *swarm.ServiceSpec) bool { return slices.ContainsFunc(domain.Claimed(s), meets) })
	}
	for _, d := range domain.Claimed(spec) {
		isShared := az.serviceOutside(stack, func(other *swarm.ServiceSpec) bool {
			return domain.HasName(domain.Claimed(other), d.Name)
		}) != nil
		if !holds(func(own cluster.Domain) bool {
			return own.SameRoute(d) || !isShared && own.Name == d.Name && strings.HasPrefix(d.Path, own.Path+"/")
		}) {
			label := cluster.LabelDomain
			if !slices.ContainsFunc(domain.Of(spec), d.SameRoute) {
				label = cluster.LabelDomainRedirect
			}
			return &denial{"Labels[" + label + "]", fmt.Sprintf("domain %s is new to stack %s", domain.Route(d), stack),
				deployOnce + ", or allow it with " +
					grants.Command(az.grant, cluster.Grant{Domains: []string{domain.Route(d).String()}})}
		}
		// A certificate serves all paths of its name.
		if s := settings.DomainCertificate; s.Text(spec.Labels) != "" &&
			(isShared || !holds(cluster.Domain{Name: d.Name}.SameRoute)) {
			return notForKeys("Labels["+s.Label+"]", "a certificate while the stack has only a part of "+d.Name)
		}
	}
	return nil
}
