package nft

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// A host address is the one IP to which a published port is bound, such as 127.0.0.1. Such ports have a set and a map
// of their own, whose keys begin with the address. For IPv6, a port without a backend gets MarkProxied: the daemon's
// proxy accepts its clients, and passes them on over IPv4.
const (
	setBoundDispatch = "bound-dispatch" // address . protocol . port : chain of the port
	setBound         = "bound"          // address . protocol . port
)

func (f *family) boundType() nftables.SetDatatype {
	return nftables.MustConcatSetType(f.addrType, nftables.TypeInetProto, nftables.TypeInetService)
}

func (f *family) boundSets() []*nftables.Set {
	key := f.boundType()
	return []*nftables.Set{
		{
			Table: f.table, Name: setBoundDispatch, IsMap: true, Concatenation: true, KeyType: key,
			DataType: nftables.TypeVerdict,
		},
		{Table: f.table, Name: setBound, Concatenation: true, KeyType: key},
	}
}

// loadBound loads "destination . protocol . destination port".
func (f *family) loadBound() []expr.Any {
	return []expr.Any{
		f.loadDestination(reg),
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: f.afterAddr()},
		&expr.Payload{DestRegister: f.afterAddr() + 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
	}
}

// toBound matches packets to a port with a host address.
func (f *family) toBound() []expr.Any { return append(f.loadBound(), inSet(setBound)) }

// boundRules translates connections to ports with a host address, on the node that has this address. Packets from
// other machines and from containers to a loopback address do not get here, see protectLoopback.
func (f *family) boundRules() []rule {
	return []rule{
		{"ports with a host address", match(localDestination(), f.loadBound(), []expr.Any{verdictOf(setBoundDispatch)})},
		{"no other port answers for them", match(f.toBound(), verdict(expr.VerdictAccept))},
	}
}

// refuseBound returns the rules for ports with a host address that have no backend.
func (f *family) refuseBound() []rule {
	if f == ipv6 {
		return []rule{{"no backend of a host address: proxy",
			match(newConnection(), f.toBound(), []expr.Any{value(host32(plan.MarkProxied)), markConnection()})}}
	}
	return []rule{
		{"no backend of a host address: reset", match(protocol(unix.IPPROTO_TCP), newConnection(), f.toBound(),
			[]expr.Any{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}})},
		{"no backend of a host address: unreachable", match(protocol(unix.IPPROTO_UDP), newConnection(), f.toBound(),
			[]expr.Any{&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: f.portUnreachable}})},
	}
}

// protectLoopback returns the rule that keeps neighbours and containers away from loopback addresses. The kernel does
// so only when it routes a packet. By then the mesh or the engine has translated the address of a published port.
func protectLoopback() rule {
	return rule{"loopback addresses do not come from outside", match(
		ipv4.destinationIn(netip.MustParsePrefix("127.0.0.0/8")),
		notFrom("lo"), notFrom(wslLoopback), verdict(expr.VerdictDrop),
	)}
}

// wslLoopback is the device through which Windows reaches 127.0.0.1 of WSL 2.
const wslLoopback = "loopback0"

func parseBound(e nftables.SetElement) (plan.PortKey, error) {
	split := max(0, len(e.Key)-8)
	addr, ok := netip.AddrFromSlice(e.Key[:split])
	if !ok {
		return plan.PortKey{}, fmt.Errorf("address and port have %d bytes instead of 12 or 24", len(e.Key))
	}
	k, err := parsePort(nftables.SetElement{Key: e.Key[split:]})
	k.Addr = addr
	return k, err
}
