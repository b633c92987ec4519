package bridges

import (
	"context"
	"net/netip"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// IPv6 is the part of the data plane that serves IPv6; see ingress.IPv6, which implements it.
type IPv6 interface {
	Prepare(ctx context.Context) error
	Off() bool
	Attach(pid int, addr netip.Addr, ports []plan.PortKey) error
}

// Address6 returns the IPv6 address of an attachment whose network was made by Make. The address is invalid if the
// engine's network has no IPv6.
func (ns *Networks) Address6(a swarm.NetworkAttachment) netip.Addr {
	if _, ok := ns.withIPv6.Load(a.Network.ID); !ok {
		return netip.Addr{}
	}
	return dualstack.Of(&a.Network).To6(AddressOf(a))
}

// recordIPv6 records whether the engine's network really has its IPv6 subnet.
func (ns *Networks) recordIPv6(networkID string, has bool) {
	if has {
		ns.withIPv6.Store(networkID, true)
	} else {
		ns.withIPv6.Delete(networkID)
	}
}
