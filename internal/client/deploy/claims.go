package deploy

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// This file detects conflicts over published ports and domains. A deployment uses it to make one service release a port
// or domain before another takes it (order.go).

// claims are what a service uses exclusively: its published ports and its domains. A domain also prevents other
// services from publishing ports 80 and 443.
type claims struct {
	ports   []swarm.PortConfig
	domains []cluster.Domain
}

func claimsOf(spec swarm.ServiceSpec) claims {
	return claims{cmp.Or(spec.EndpointSpec, &swarm.EndpointSpec{}).Ports, domain.Claimed(&spec)}
}

// keys returns map keys for finding conflicts: own to index these claims, and rivals to look up those that may clash.
func (c claims) keys() (own, rivals []string) {
	const anyDomain, proxyPort = "a domain", "a port of the proxy"
	for _, p := range c.ports {
		if key := fmt.Sprint(p.PublishedPort); p.PublishedPort != 0 {
			own, rivals = append(own, key), append(rivals, key)
		}
		if domain.OnProxyPort(p) {
			own, rivals = append(own, proxyPort), append(rivals, anyDomain)
		}
	}
	for _, d := range c.domains {
		own, rivals = append(own, d.URL()), append(rivals, d.URL())
	}
	if len(c.domains) > 0 {
		own, rivals = append(own, anyDomain), append(rivals, proxyPort)
	}
	return own, rivals
}

func (c claims) excludesPort(p swarm.PortConfig) bool {
	return conflicts(c.ports, p) || len(c.domains) > 0 && domain.OnProxyPort(p)
}

func (c claims) excludesDomain(d cluster.Domain) bool {
	return slices.ContainsFunc(c.domains, d.SameRoute) || slices.ContainsFunc(c.ports, domain.OnProxyPort)
}

// clashes reports whether a service with this spec cannot exist beside one with the claims.
func (c claims) clashes(spec swarm.ServiceSpec) bool {
	other := claimsOf(spec)
	return slices.ContainsFunc(other.ports, c.excludesPort) || slices.ContainsFunc(other.domains, c.excludesDomain)
}

// takenFrom returns a spec without what clashes with the claims.
func (c claims) takenFrom(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if e := spec.EndpointSpec; e != nil {
		spec.EndpointSpec = &swarm.EndpointSpec{Mode: e.Mode, Ports: slices.DeleteFunc(slices.Clone(e.Ports), c.excludesPort)}
	}
	spec.Labels = domain.Without(spec.Labels, c.excludesDomain)
	return spec
}
