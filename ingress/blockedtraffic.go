package ingress

import (
	"context"
	"net/netip"

	"github.com/miniswarm/miniswarm/ingress/internal/firewallcheck"
)

// This file checks that the firewall ports which the cluster needs are open on this machine.

// Blocked is traffic of the cluster that a firewall of this machine does not allow, with the command that allows it.
type Blocked = firewallcheck.Blocked

// CheckFirewalls returns what the firewalls of the calling thread's network namespace block. manager is the address of
// this node's cluster port, invalid on a worker. The error names firewalls that could not be checked.
func (m *Mesh) CheckFirewalls(ctx context.Context, manager netip.AddrPort) ([]Blocked, error) {
	m.mu.Lock()
	n := firewallcheck.Node{Manager: manager, Overlays: onePerNetwork(m.want.Overlays)}
	if port := m.tunnel.Status().Port; port != 0 {
		n.WireGuard = netip.AddrPortFrom(m.input.Self.Underlay, port)
	}
	if len(m.input.Proxied) > 0 {
		n.Proxy = m.input.Self.Underlay
	}
	for _, p := range m.input.Peers {
		n.Peers = append(n.Peers, p.Underlay)
	}
	m.mu.Unlock()
	return firewallcheck.Check(ctx, n)
}
