package ingress

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/ingress/internal/wireguard"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file connects the mesh to its WireGuard tunnels (package wireguard). They carry encrypted networks, and all
// traffic to indirect peers: nodes that plain VXLAN may not reach, because of NAT or a different IP version.

// TunnelStatus describes a node's WireGuard tunnels, and TunnelPeer one of them.
type (
	TunnelStatus = wireguard.Status
	TunnelPeer   = wireguard.PeerStatus
)

// KeysChanged receives a value when Stats().Tunnel.Announce has changed. The other nodes must then get the new value
// in [plan.Node.WireGuard].
func (m *Mesh) KeysChanged() <-chan struct{} { return m.tunnel.Changed() }

// applyTunnel starts, changes or removes WireGuard, and tells the plan how to reach the peers. It modifies in.Peers.
func (m *Mesh) applyTunnel(in plan.Input) error {
	defer func() { m.kernel.SetTunnelNamespace(m.tunnel.Namespace()) }()
	encrypted := slices.ContainsFunc(in.Networks, func(n plan.Network) bool { return n.Encrypted })
	if !encrypted && !slices.ContainsFunc(in.Peers, m.indirect) {
		return m.tunnel.Remove()
	}
	err := m.tunnel.Apply(time.Now(), in.Self, in.Peers, cmp.Or(in.VXLANPort, plan.DefaultVXLANPort)+1)
	for i := range in.Peers {
		// Until a tunnel has worked, VXLAN is tried: a router may translate only the connections to the managers.
		p := &in.Peers[i]
		p.TunnelAddr, p.TunnelOnly = m.tunnel.Addr(p.ID), m.tunnel.Reached(p.ID)
	}
	if !encrypted {
		return nil // Run logs the error
	}
	return err
}

func (m *Mesh) indirect(p plan.Node) bool { return wireguard.Indirect(&m.input.Self, &p) }

// nextTunnelTick returns nil while the node has no tunnels. The pause is random, because two handshakes fail if both
// nodes begin at the same moment.
func (m *Mesh) nextTunnelTick() <-chan time.Time {
	if m.tunnel.Status().Port == 0 {
		return nil
	}
	return time.After(100*time.Millisecond + rand.N(200*time.Millisecond))
}

func (m *Mesh) tickTunnel(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.applied || m.tunnel.Status().Port == 0 {
		return nil
	}
	reached, err := m.tunnel.Tick(time.Now())
	if reached {
		err = errors.Join(err, m.reapply(ctx))
	}
	return err
}

// encryptsIngress reports whether connections of published ports are encrypted between nodes.
func encryptsIngress(in plan.Input) bool {
	return slices.ContainsFunc(in.Networks, func(n plan.Network) bool { return n.Ingress && n.Encrypted })
}

// onePerNetwork returns the first VXLAN device of each network.
func onePerNetwork(all []plan.Overlay) []plan.Overlay {
	return slices.CompactFunc(slices.Clone(all), func(a, b plan.Overlay) bool { return a.ID == b.ID })
}
