package plan

import (
	"net/netip"
	"slices"

	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// While a service's only replica is replaced, its ports and virtual IPs are held: new TCP connections wait instead of
// being refused. The rules for that are in ingress/nft/hold.go.

const (
	// SYNQueue is the number of the netfilter queue in which held connections wait. Other programs count from 0.
	SYNQueue = 0x6d73
	// MarkQueueProbe marks the probes that test whether held connections can proceed.
	MarkQueueProbe = MarkEntry | 3
)

// Holds reports whether new TCP connections to a service wait instead of being refused.
func (in *Input) Holds(serviceID string) bool {
	_, found := slices.BinarySearch(in.Held, serviceID)
	return found
}

func (t *Table) addPort(p Port, held bool) {
	t.Ports = append(t.Ports, p)
	if held && p.Protocol == TCP {
		t.Held = append(t.Held, p.PortKey)
	}
}

func (t *Table) addVirtual(p Port, held bool) {
	t.Virtuals = append(t.Virtuals, p)
	if !held {
		return
	}
	t.Held = append(t.Held, p.PortKey)
	for _, backend := range p.Backends {
		t.NotHeld = append(t.NotHeld, Loop{Src: p.Virtual, Dst: backend.Addr()})
	}
}

// QueueTargets are the published ports and virtual IPs of the services in [Input.Queued].
type QueueTargets struct {
	ports    []uint16
	virtuals []netip.Addr
}

// QueueTargets returns the destinations whose SYNs the node keeps.
func (in *Input) QueueTargets() (targets QueueTargets) {
	for _, p := range in.Ports {
		if p.Protocol == TCP && slices.Contains(in.Queued, p.ServiceID) {
			targets.ports = append(targets.ports, p.Published)
		}
	}
	for _, v := range in.Virtuals {
		if !slices.Contains(in.Queued, v.ServiceID) {
			continue
		}
		targets.virtuals = append(targets.virtuals, v.Addr)
		for _, n := range in.Networks {
			if n.ID == v.NetworkID && n.Subnet6.IsValid() {
				targets.virtuals = append(targets.virtuals, dualstack.Subnets{V4: n.Subnet, V6: n.Subnet6}.To6(v.Addr))
			}
		}
	}
	return targets
}

// Empty reports whether there is no target.
func (t QueueTargets) Empty() bool { return len(t.ports)+len(t.virtuals) == 0 }

// Contains reports whether the destination of a held connection has the port or the address of a target.
func (t QueueTargets) Contains(to netip.AddrPort) bool {
	return slices.Contains(t.ports, to.Port()) || slices.Contains(t.virtuals, to.Addr())
}
