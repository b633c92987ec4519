package ingress

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	objects "github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/internal/wireguard"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// This file connects the mesh to its WireGuard tunnels (package wireguard). They carry encrypted networks, all traffic
// from or to a public address, and all traffic to indirect peers: nodes that plain VXLAN may not reach, because of NAT
// or a different IP version.

// TunnelStatus describes a node's WireGuard tunnels, and TunnelPeer one of them.
type (
	TunnelStatus = wireguard.Status
	TunnelPeer   = wireguard.PeerStatus
)

// KeysChanged receives a value when Stats().Tunnel.Announce has changed. The other nodes must then get the new value
// in [plan.Node.WireGuard].
func (m *Mesh) KeysChanged() <-chan struct{} { return m.tunnel.Changed() }

// applyTunnel starts, changes or removes WireGuard, and tells the plan in in how to reach the peers.
func (m *Mesh) applyTunnel(in *plan.Input) error {
	defer func() { m.kernel.SetTunnelNamespace(m.tunnel.Namespace()) }()
	encrypted := slices.ContainsFunc(in.Networks, func(n plan.Network) bool { return n.Encrypted })
	// A node with a private address learns its own policy only after it has announced a key.
	needed := func(p plan.Node) bool {
		exposed := plan.PolicyBetween(&in.Self, &p) != objects.EncryptNever
		return m.indirect(p) || exposed && cmp.Or(in.Self.Policy(), p.Policy()) != ""
	}
	if !encrypted && !slices.ContainsFunc(in.Peers, needed) {
		return m.tunnel.Remove()
	}
	err := m.tunnel.Apply(time.Now(), in.Self, in.Peers, cmp.Or(in.VXLANPort, plan.DefaultVXLANPort)+1)
	status := m.tunnel.Status()
	for i := range in.Peers {
		p := &in.Peers[i]
		m.choosePath(&in.Self, p)
		encrypted = encrypted || p.Sealed
		if s, ok := status.Peers[p.ID]; ok && p.Sealed {
			// The networks' MTU leaves no room for WireGuard, which would split each full TCP segment in two.
			in.UnderlayMTU = lowerMTU(in.UnderlayMTU, max(s.MTU+wireguard.VXLANOverhead, dualstack.MinMTU))
		}
	}
	if !encrypted {
		return nil // Run logs the error
	}
	return err
}

// choosePath sets the fields of a peer that say whether its packets pass through the tunnel.
func (m *Mesh) choosePath(self, p *plan.Node) {
	// Until a tunnel has worked, VXLAN is tried: a router may translate only the connections to the managers.
	reached := m.tunnel.Reached(p.ID)
	switch plan.PolicyBetween(self, p) {
	case objects.EncryptAlways:
		p.Sealed = true
	case objects.EncryptOnceReached:
		p.Sealed = reached || m.tunnel.Worked(p.ID)
	}
	p.TunnelAddr, p.TunnelOnly = m.tunnel.Addr(p.ID), reached || p.Sealed
}

// unencrypted returns the ids of the living peers with which this node exchanges plain text although one of the two has
// a public address.
func unencrypted(in plan.Input) (ids []string) {
	for _, p := range in.Peers {
		shared := func(n plan.Network) bool { return !n.Encrypted && p.Gateways[n.ID].IsValid() }
		if p.Alive && !p.TunnelOnly && plan.PolicyBetween(&in.Self, &p) != objects.EncryptNever &&
			slices.ContainsFunc(in.Networks, shared) {
			ids = append(ids, p.ID)
		}
	}
	return ids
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
