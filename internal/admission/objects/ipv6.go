package objects

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// address6 returns the IPv6 address that belongs to an IPv4 address, if the network was created with IPv6.
func address6(n *swarm.Network, cidr string) (_ string, ok bool) {
	if !n.Spec.IPv6Enabled {
		return "", false
	}
	return dualstack.Of(n).CIDR6(cidr)
}

// withIPv6Addresses returns a task's attachments with their IPv6 addresses, which are not stored.
func withIPv6Addresses(all []swarm.NetworkAttachment) []swarm.NetworkAttachment {
	for i := range all {
		if a := &all[i]; len(a.Addresses) == 1 {
			if six, ok := address6(&a.Network, a.Addresses[0]); ok {
				all = slices.Clone(all)
				all[i].Addresses = []string{a.Addresses[0], six}
			}
		}
	}
	return all
}

// WithIPv6 returns a service with its virtual IPv6 addresses, which are not stored. They follow all IPv4 addresses.
func WithIPv6(snap *cluster.Snapshot, svc swarm.Service) swarm.Service {
	for _, vip := range svc.Endpoint.VirtualIPs {
		if n := snap.Network(vip.NetworkID); n != nil {
			if six, ok := address6(&n.Network, vip.Addr); ok {
				vip.Addr = six
				svc.Endpoint.VirtualIPs = append(slices.Clip(svc.Endpoint.VirtualIPs), vip)
			}
		}
	}
	return svc
}
