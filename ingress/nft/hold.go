package nft

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// While a service's only replica is replaced, new TCP connections are held: they wait instead of being refused. A held
// connection gets no response, so its client retransmits the SYN. Without a backend, the node drops the SYN. With a
// backend that does not listen yet, it drops the reset. Each retransmission is translated afresh: conntrack never
// confirms a connection whose first packet is dropped, and deletes one whose first reply is a reset. Where it can, the
// node also queues the SYN, so that the client need not wait for its next retransmission (queue.go).

const (
	setHeldPorts    = "held-ports"    // protocol . port
	setHeldBound    = "held-bound"    // address . protocol . port
	setHeldVirtuals = "held-virtuals" // virtual IPs
	setNotHeld      = "not-held"      // virtual IP . its own replica
)

func (f *family) heldSets() []*nftables.Set {
	return []*nftables.Set{
		{Table: f.table, Name: setHeldPorts, Concatenation: true, KeyType: typePort},
		{Table: f.table, Name: setHeldBound, Concatenation: true, KeyType: f.boundType()},
		{Table: f.table, Name: setHeldVirtuals, KeyType: f.addrType},
		{Table: f.table, Name: setNotHeld, Concatenation: true, KeyType: f.addrAnd(f.addrType)},
	}
}

func heldSet(k plan.PortKey) string {
	switch {
	case k.Virtual.IsValid():
		return setHeldVirtuals
	case k.Addr.IsValid():
		return setHeldBound
	}
	return setHeldPorts
}

// holdSYN applies an action to SYN packets only. Later packets still get the reset that tells a client that its replica
// is gone.
func holdSYN(comment string, to, action []expr.Any) rule {
	return rule{comment, match(protocol(unix.IPPROTO_TCP), firstOfTCP(), to, action)}
}

// holdAddresses returns the rules for held virtual IPs and ports with a host address.
func (f *family) holdAddresses(action []expr.Any) []rule {
	return []rule{
		holdSYN("held virtual IP: wait", []expr.Any{f.loadDestination(reg), inSet(setHeldVirtuals)}, action),
		holdSYN("held host address: wait",
			match(f.loadBound(), []expr.Any{inSet(setHeldBound)}, localDestination()), action),
	}
}

// holdPorts returns the rule for held ports. At a virtual IP, the port is another service's.
func (f *family) holdPorts(action []expr.Any) []rule {
	return []rule{holdSYN("held port: wait", match(loadPort(), []expr.Any{
		inSet(setHeldPorts),
		f.loadDestination(reg), &expr.Lookup{SourceRegister: reg, SetName: setVirtuals, Invert: true},
	}, localDestination()), action)}
}

// holdOwnChain drops the node's own SYNs on their way out. Conntrack would confirm them before they reach the input
// hook, and their retransmissions would never be translated.
func (f *family) holdOwnChain() baseChain {
	drop := verdict(expr.VerdictDrop)
	return baseChain{
		hooked(f.table, "hold-own", nftables.ChainTypeFilter, nftables.ChainHookOutput, -10),
		slices.Concat([]rule{{"only new connections wait",
			match(stateBit(expr.CtStateBitNEW, expr.CmpOpEq), verdict(expr.VerdictAccept))},
		}, f.holdAddresses(drop), f.only(ipv4, exemptDNS()), f.holdPorts(drop)),
	}
}

// holdChains drop the refusals of held connections. The chains follow source NAT, which has priority 100, so a reply
// has the address and port to which the client has connected. "ct original daddr" would need no chain of its own, but
// the library cannot read that expression back.
func (f *family) holdChains() []baseChain {
	const sequenceOffset, flagsOffset, rst, ack = 4, 13, 0x04, 0x10
	tcp, accept, drop := protocol(unix.IPPROTO_TCP), verdict(expr.VerdictAccept), verdict(expr.VerdictDrop)
	// A closed port responds to a SYN with sequence number 0 (RFC 9293, 3.10.7.1). Other resets pass.
	refusal := match(tcp, transport(flagsOffset, rst|ack), transport(sequenceOffset, 0, 0, 0, 0))
	// The node reports this if the container of a starting replica does not have its address yet, or has exited.
	unreachable := match(protocol(unix.IPPROTO_ICMP), transport(0, 3, 1))
	if f == ipv6 {
		unreachable = match(protocol(unix.IPPROTO_ICMPV6), transport(0, 1, 3))
	}
	virtual := []expr.Any{
		f.loadSource(reg), inSet(setHeldVirtuals),
		f.loadSource(reg), f.loadDestination(f.afterAddr()),
		&expr.Lookup{SourceRegister: reg, SetName: setNotHeld, Invert: true},
	}
	published := match(refusal, connectionMark(^uint32(0), plan.MarkEntry))
	rules := []rule{
		{"most packets need no further rule", match(tcp,
			[]expr.Any{&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: flagsOffset, Len: 1}},
			masked([]byte{rst}, []byte{0}), accept)},
		{"held virtual IP: not refused", match(refusal, virtual, drop)},
		{"held virtual IP: not unreachable", match(unreachable, virtual, drop)},
		{"held port: not refused", match(published, loadSourcePort(reg32), []expr.Any{inSet(setHeldPorts)}, drop)},
		{"held host address: not refused", match(published,
			[]expr.Any{f.loadSource(reg)}, loadSourcePort(f.afterAddr()), []expr.Any{inSet(setHeldBound)}, drop)},
	}
	return []baseChain{
		{hooked(f.table, "hold", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, 110), rules},
		{hooked(f.table, "hold-local", nftables.ChainTypeFilter, nftables.ChainHookInput, 110), rules},
	}
}

// loadSourcePort loads "protocol . source port" into two 4 byte registers.
func loadSourcePort(to uint32) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: to},
		&expr.Payload{DestRegister: to + 1, Base: expr.PayloadBaseTransportHeader, Len: 2},
	}
}
