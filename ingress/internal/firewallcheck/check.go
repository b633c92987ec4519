// Package firewallcheck finds out which traffic of the cluster a machine's firewalls block, and how to allow it.
//
// It does not interpret rules. It copies each firewall into a new network namespace with the machine's device names and
// addresses, and sends packets through that copy. So the kernel decides, no other node is needed, and no packet leaves
// the machine. Firewalls outside the machine, such as a cloud's security groups, are not seen.
package firewallcheck

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/ingress/internal/command"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// Node describes the traffic that a node must accept.
type Node struct {
	// Manager is the address of the cluster port; invalid on a worker.
	Manager netip.AddrPort
	// WireGuard is the address of the tunnels' port; invalid on a node without tunnels.
	WireGuard netip.AddrPort
	// Proxy is an address at which clients reach the proxy; invalid without domains.
	Proxy netip.Addr
	// Overlays are the node's networks.
	Overlays []plan.Overlay
	// Peers are the data path addresses of other nodes. Without any, a neighbour's address stands for them.
	Peers []netip.Addr
}

// Blocked is traffic that a firewall does not allow.
type Blocked struct {
	// Firewall is its name, such as ufw.
	Firewall string
	// Traffic says what is blocked, and what that is for.
	Traffic string
	// Command allows the traffic.
	Command string
}

// maxPeers and maxNetworks limit the time of a check. Rules rarely differ between the others.
const maxPeers, maxNetworks = 8, 8

// Check checks the firewalls of the calling thread's network namespace. The error names those that it could not check.
func Check(ctx context.Context, n Node) (blocked []Blocked, err error) {
	firewalls, err := readFirewalls(ctx)
	if len(firewalls) == 0 {
		return nil, err
	}
	host, hostErr := readHost()
	if hostErr != nil {
		return nil, hostErr
	}
	flows := n.flows(host)
	for _, f := range firewalls {
		var lost []flow
		tryErr := command.InNewNamespace(func() (err error) {
			lost, err = try(ctx, f, host, flows)
			return err
		})
		if tryErr != nil {
			err = errors.Join(err, fmt.Errorf("cannot test the rules of %s: %w", f.name, tryErr))
		}
		for _, l := range lost {
			b := Blocked{Firewall: f.name, Traffic: l.String(), Command: f.allow(l)}
			if !slices.ContainsFunc(blocked, func(other Blocked) bool { return other.Command == b.Command }) {
				blocked = append(blocked, b)
			}
		}
	}
	return blocked, err
}

// try returns the flows that arrive without the firewall, and not with it.
func try(ctx context.Context, f firewall, h host, flows []flow) ([]flow, error) {
	s := &sandbox{}
	defer s.close()
	if err := s.build(ctx, h, flows); err != nil {
		return nil, err
	}
	if lost, err := s.send(flows, 5*time.Second); err != nil {
		return nil, err
	} else if len(lost) > 0 {
		return nil, fmt.Errorf("miniswarm's test packets to %s get lost even without these rules", lost[0].port())
	}
	if err := s.load(ctx, f); err != nil {
		return nil, err
	}
	// The neighbours are known by now, so the kernel delivers a packet while it is being sent.
	return s.send(flows, 200*time.Millisecond)
}

type purpose int

const (
	clusterPort purpose = iota
	dataPath
	dnsServer
	toReplica
	toProxy
)

// flow is a connection that arrives through a device.
type flow struct {
	purpose  purpose
	protocol plan.Protocol
	device   string
	from     netip.Addr
	to       netip.AddrPort
	network  plan.Overlay
}

func (f flow) port() string { return plan.PortKey{Protocol: f.protocol, Port: f.to.Port()}.String() }

func (f flow) String() string {
	switch f.purpose {
	case clusterPort:
		return fmt.Sprintf("%s from %v, on which other nodes reach this manager", f.port(), f.from)
	case dataPath:
		return fmt.Sprintf("%s from %v, which carries traffic between containers on different nodes", f.port(), f.from)
	case toProxy:
		return f.port() + ", on which clients reach the domains"
	case dnsServer:
		return fmt.Sprintf("%s on %s, where containers look up names", f.port(), f.device)
	}
	return "connections that other nodes forward to replicas on this one"
}

// client stands for a client of a published port. The address is reserved for documentation.
var client = netip.MustParseAddr("203.0.113.77")

func (n Node) flows(h host) (all []flow) {
	fromNodes := func(f flow, peers []netip.Addr) {
		own, ok := h.addresses[f.to.Addr()]
		if !ok {
			return // a router forwards the address to a device that is not known
		}
		if len(peers) == 0 {
			peers = []netip.Addr{neighbour(own.prefix)}
		}
		for _, from := range peers[:min(len(peers), maxPeers)] {
			if _, local := h.addresses[from]; !local && from.Is4() {
				f.device, f.from = own.device, from
				all = append(all, f)
			}
		}
	}
	fromNodes(flow{purpose: dataPath, protocol: plan.UDP, to: n.WireGuard}, n.Peers)
	managerPeers := n.Peers
	if n.WireGuard.IsValid() && n.WireGuard.Addr() != n.Manager.Addr() {
		managerPeers = nil
	}
	firstPlain := slices.IndexFunc(n.Overlays, func(o plan.Overlay) bool { return !o.Tunnel })
	for i, o := range n.Overlays {
		container := neighbour(netip.PrefixFrom(o.Gateway, o.Subnet.Bits()))
		if i == firstPlain {
			fromNodes(flow{purpose: dataPath, protocol: plan.UDP, to: netip.AddrPortFrom(o.Local, o.Port)}, n.Peers)
			if o.Local != n.Manager.Addr() {
				managerPeers = nil // their addresses on that other network are not known
			}
		}
		if o.Ingress {
			all = append(all, flow{toReplica, plan.TCP, o.Device, client, netip.AddrPortFrom(container, 8000), o})
		}
		// The ingress network has no DNS server. On a new node it is tested in place of future networks.
		if i < maxNetworks && (!o.Ingress || len(n.Overlays) == 1) {
			for _, protocol := range []plan.Protocol{plan.UDP, plan.TCP} {
				all = append(all, flow{dnsServer, protocol, o.Bridge, container, netip.AddrPortFrom(o.Gateway, 53), o})
			}
		}
	}
	fromNodes(flow{purpose: clusterPort, protocol: plan.TCP, to: n.Manager}, managerPeers)
	for _, port := range []uint16{80, 443} {
		// This client needs another address, because it arrives through another device.
		f := flow{purpose: toProxy, protocol: plan.TCP, to: netip.AddrPortFrom(n.Proxy, port)}
		fromNodes(f, []netip.Addr{client.Next()})
	}
	return all
}

// neighbour returns an address next to that of a device, if possible in its subnet.
func neighbour(own netip.Prefix) netip.Addr {
	if next := own.Addr().Next(); own.Contains(next.Next()) {
		return next
	}
	return own.Addr().Prev()
}
