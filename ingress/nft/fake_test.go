package nft

import (
	"context"
	"net/netip"
	"slices"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// Fake is a data plane in memory for tests without a kernel. It has a table like the kernel, and tests can pass
// imaginary packets through it. The zero Fake has no table. It is not safe for concurrent use.
type Fake struct {
	table   *plan.Table
	counter map[plan.PortKey]int
}

// Apply replaces the table by want.
func (f *Fake) Apply(ctx context.Context, want plan.Table) error {
	_, err := f.Verify(ctx, want)
	return err
}

// Verify does the same, and reports whether the table differed.
func (f *Fake) Verify(ctx context.Context, want plan.Table) (repaired bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	if f.table == nil {
		f.table, f.counter = &plan.Table{Base: want.Base}, map[plan.PortKey]int{}
		repaired = true
	}
	d := plan.CompareTables(*f.table, want)
	if d.Empty() {
		return repaired, nil
	}
	if d.Rebuild {
		clear(f.counter)
	}
	for _, p := range slices.Concat(d.Ports, d.Virtuals) {
		if p.Before != p.After {
			delete(f.counter, p.PortKey) // a new rule counts from the first slot
		}
	}
	f.table = &want
	return true, nil
}

// Remove deletes the table.
func (f *Fake) Remove(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	f.table = nil
	return nil
}

// Installed reports whether there is a table.
func (f *Fake) Installed(ctx context.Context) (bool, error) { return f.table != nil, ctx.Err() }

// Disturbed returns false: no other program can change the table.
func (f *Fake) Disturbed() (bool, error) { return false, nil }

// Disturbances returns 0, for the same reason.
func (f *Fake) Disturbances() uint64 { return 0 }

// Strangers returns nothing: the Fake has no VXLAN packets.
func (f *Fake) Strangers() ([]netip.Addr, error) { return nil, nil }

// Close does nothing: the table stays.
func (f *Fake) Close() error { return nil }

// Packet is the first packet of a connection, with the fields that rules use.
type Packet struct {
	// Device and MAC say where the packet came from. Without a device, this node has created the packet.
	Device   string
	MAC      plan.MAC
	Protocol plan.Protocol
	Src      netip.Addr
	Dst      netip.AddrPort
	// ToSelf is set if Dst is an address of this node.
	ToSelf bool
	// Established is set for a later packet of a TCP connection that this node does not know.
	Established bool
}

// Verdict is what happens to a packet.
type Verdict int

// Verdicts.
const (
	Pass    Verdict = iota // the packet is accepted, translated or not
	Dropped                // the packet is dropped
	Refused                // the sender gets a reset or an ICMP error
)

// Fate is the result for a packet and its connection.
type Fate struct {
	Verdict Verdict
	// Dst is the destination after translation.
	Dst netip.AddrPort
	// Masqueraded is set if this node's address replaces the source. The Fake models a kernel without br_netfilter.
	Masqueraded bool
	// Mark is the connection's mark.
	Mark uint32
}

// Walk passes a packet through the rules, hook by hook.
func (f *Fake) Walk(p Packet) Fate {
	fate := Fate{Dst: p.Dst}
	if f.table == nil {
		return fate
	}
	t := f.table
	// prerouting, mangle: classify
	if p.Device != "" && t.Ingress.IsValid() && t.Ingress.Contains(p.Dst.Addr()) {
		for _, peer := range t.Peers {
			if peer.Device == p.Device && peer.MAC == p.MAC {
				fate.Mark = peer.Mark
			}
		}
	}
	if p.Dst.Addr().IsLoopback() && p.Device != "" {
		fate.Verdict = Dropped
		return fate
	}
	// prerouting or output, nat: enter
	if p.ToSelf {
		port, mark, found := frontend(t, p)
		held := p.Protocol == plan.TCP && !p.Established && slices.Contains(t.Held, port.PortKey)
		if held && len(port.Backends) == 0 {
			fate.Verdict = Dropped // input: refuse
			return fate
		}
		if found && (len(port.Backends) == 0 || p.Established) {
			fate.Verdict = Refused // input: refuse
			return fate
		}
		if found {
			fate.Dst, fate.Mark = port.Backends[f.counter[port.PortKey]%len(port.Backends)], mark
			if mark == plan.MarkVirtual {
				fate.Dst = netip.AddrPortFrom(fate.Dst.Addr(), p.Dst.Port())
			}
			f.counter[port.PortKey]++
		}
	}
	// forward: protect
	neighbour := p.Device == t.Bridge && slices.Contains(t.Exempt, plan.Loop{Src: p.Src, Dst: p.Dst.Addr()})
	if !p.ToSelf && p.Device != "" && !neighbour && t.Ingress.IsValid() && t.Ingress.Contains(p.Dst.Addr()) &&
		fate.Mark&plan.MarkMask != plan.MarkOurs {
		fate.Verdict = Dropped
		return fate
	}
	// postrouting, nat: source
	if fate.Mark&plan.MarkSideMask == plan.MarkEntry {
		inside := slices.ContainsFunc(t.Inside, func(in netip.Prefix) bool { return in.Contains(p.Src) })
		loop := slices.Contains(t.Loops, plan.Loop{Src: p.Src, Dst: fate.Dst.Addr()})
		fate.Masqueraded = inside || loop || fate.Mark == plan.MarkVirtual
	}
	return fate
}

// frontend returns the port or virtual IP that a packet to this node belongs to, and the mark for its
// connection.
func frontend(t *plan.Table, p Packet) (port plan.Port, mark uint32, found bool) {
	virtual := plan.Port{PortKey: plan.PortKey{Virtual: p.Dst.Addr()}}
	if i, ok := slices.BinarySearchFunc(t.Virtuals, virtual, plan.ComparePorts); ok {
		return t.Virtuals[i], plan.MarkVirtual, true
	}
	for _, addr := range []netip.Addr{p.Dst.Addr(), {}} {
		key := plan.PortKey{Protocol: p.Protocol, Port: p.Dst.Port(), Addr: addr}
		if i, ok := slices.BinarySearchFunc(t.Ports, plan.Port{PortKey: key}, plan.ComparePorts); ok {
			return t.Ports[i], plan.MarkEntry, true
		}
	}
	return plan.Port{}, 0, false
}

// ReplyMark returns the mark of reply packets at the routing decision, given their connection's mark.
func ReplyMark(connection uint32) uint32 {
	if connection&plan.MarkSideMask == plan.MarkServing {
		return connection
	}
	return 0
}
