package dataplane

import (
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// All services with published ports or domains share the ingress network. A service is "confined" if other containers
// must not reach it there, because that would bypass an access restriction (basic auth or an IP allowlist) or a port
// that is published on one host address only. This file computes the exceptions to that firewall rule.

// onlyRestricted returns the services that are confined only for a domain's access restriction. A service with a port
// on one host address gets no exemptions.
func onlyRestricted(in *plan.Input) []string {
	bound := plan.ConfinedServices(in.Ports)
	return slices.DeleteFunc(in.ToConfine(), func(id string) bool { return slices.Contains(bound, id) })
}

// exempt returns the connections on the ingress network to tasks of restricted services from tasks that share another
// network with them, and so reach them anyway. They must pass, because the engine resolves the host name of a container
// on the same node to its address on the ingress network.
func exempt(restricted []string, tasks []*cluster.Task) (pairs []plan.Loop) {
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(t *cluster.Task) bool { return !ingressAddr(t).IsValid() })
	for _, to := range tasks {
		if !slices.Contains(restricted, to.ServiceID) {
			continue
		}
		shared := func(a swarm.NetworkAttachment) bool {
			return !a.Network.Spec.Ingress && slices.ContainsFunc(to.NetworksAttachments,
				func(b swarm.NetworkAttachment) bool { return a.Network.ID == b.Network.ID })
		}
		for _, from := range tasks {
			if from != to && slices.ContainsFunc(from.NetworksAttachments, shared) {
				pairs = append(pairs, plan.Loop{Src: ingressAddr(from), Dst: ingressAddr(to)})
			}
		}
	}
	return pairs
}

// ingressAddr returns a task's IPv4 address on the ingress network, or an invalid address.
func ingressAddr(t *cluster.Task) netip.Addr {
	for _, a := range t.NetworksAttachments {
		for _, text := range a.Addresses {
			if p, _ := netip.ParsePrefix(text); a.Network.Spec.Ingress && p.Addr().Is4() {
				return p.Addr()
			}
		}
	}
	return netip.Addr{}
}
