package nft

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file has the nftables rules that only IPv6 needs. The proxy is the daemon's fallback, which accepts IPv6 clients
// and passes them on over IPv4. The entry node is the one to which a client has connected; a connection's mark
// identifies it.

// setEntries maps the mark of an entry node to its address. Only the table for IPv6 has it.
const setEntries = "entries"

// IPv6 returns the mesh's table for IPv6, which opens its sockets when it is first used. The two tables must not be
// used at the same time, and each must be closed.
func (t *Table) IPv6() *Table {
	t.sibling = &Table{family: ipv6, bridges: t.bridges, zones: t.zones, queue: t.queue, sibling: t}
	return t.sibling
}

// BesideFirewalld reports whether firewalld has a table.
func (t *Table) BesideFirewalld() bool {
	if t.conn == nil {
		return false
	}
	found, _ := t.has(&nftables.Table{Name: "firewalld", Family: nftables.TableFamilyINet})
	return found
}

// only returns the rules if they are for this family.
func (f *family) only(other *family, rules ...rule) []rule {
	if f != other {
		return nil
	}
	return rules
}

// notRoutable keeps connections from being translated whose replies could not be routed. The daemon's proxy gets them.
func (f *family) notRoutable() []rule {
	accept := verdict(expr.VerdictAccept)
	return f.only(ipv6,
		rule{"link-local clients use the proxy",
			match([]expr.Any{ipv6.loadSource(reg)}, inPrefix(netip.MustParsePrefix("fe80::/10")), accept)},
		rule{"so do UDP clients at ::1", match(isAddr(ipv6.loadSource(reg), netip.IPv6Loopback()), accept)})
}

// toProxy returns the rules for IPv6 packets of published ports that arrive at this node itself.
func (f *family) toProxy() []rule {
	return f.only(ipv6,
		// The client has entered through another node. That node does not know this one's IPv6 addresses, so it has
		// kept the client's address. No routing rule can send a packet for a local address away, but dup can.
		rule{"replies to this node go back through the entry node", match(connection(reply), []expr.Any{
			&expr.Ct{Key: expr.CtKeyMARK, Register: reg}, mapped(setEntries), &expr.Dup{RegAddr: reg},
		}, verdict(expr.VerdictDrop))},
		// A client of localhost then tries 127.0.0.1, and its connection does not depend on the daemon.
		rule{"no backend for ::1: reset", match(protocol(unix.IPPROTO_TCP), connection(original),
			isAddr(ipv6.loadDestination(reg), plan.Loopback6),
			[]expr.Any{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}})},
		rule{"no backend: proxy", match(newConnection(), loadPort(),
			[]expr.Any{inSet(setPublished), value(host32(plan.MarkProxied)), markConnection()})})
}

// loopbackChains let TCP clients of ::1 reach replicas. The kernel routes no packet of ::1 to another device. So both
// addresses are replaced before the connection is tracked, and restored in the replies.
func loopbackChains() []baseChain {
	substitute, loopback := plan.Loopback6, netip.IPv6Loopback()
	source, destination := ipv6.loadSource(reg), ipv6.loadDestination(reg)
	tcp, drop := protocol(unix.IPPROTO_TCP), verdict(expr.VerdictDrop)
	chain := func(name string, hook *nftables.ChainHook, at nftables.ChainPriority, rules ...rule) baseChain {
		return baseChain{hooked(ipv6.table, name, nftables.ChainTypeFilter, hook, at), rules}
	}
	return []baseChain{
		chain("loopback-out", nftables.ChainHookOutput, -310, rule{"replace ::1", match(
			isAddr(destination, loopback), isAddr(source, loopback), tcp, loadPort(), []expr.Any{inSet(setPublished)},
			setAddresses(substitute))}),
		chain("loopback-in", nftables.ChainHookInput, 310,
			rule{"restore ::1", match(isAddr(destination, substitute), tcp, setAddresses(loopback))}),
		chain("loopback-guard", nftables.ChainHookPrerouting, -310,
			rule{"::1 is not reached from outside", match(isAddr(destination, substitute), notFrom("lo"), drop)},
			rule{"::1 does not come from outside", match(isAddr(source, substitute), notFrom("lo"), drop)}),
	}
}

func isAddr(load expr.Any, a netip.Addr) []expr.Any { return []expr.Any{load, equals(a.AsSlice())} }

// setAddresses writes a into the source and the destination of an IPv6 packet.
func setAddresses(a netip.Addr) (all []expr.Any) {
	for _, offset := range []uint32{ipv6.sourceOffset, ipv6.sourceOffset + 16} {
		all = append(all, value(a.AsSlice()), &expr.Payload{
			OperationType: expr.PayloadWrite, SourceRegister: reg,
			Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: 16,
		})
	}
	return all
}

// leaveOverlays masquerades IPv6 connections from containers to the outside. Engines do so only from version 27 on.
func (f *family) leaveOverlays() []rule {
	return f.only(ipv6, rule{"containers as clients of the outside", match(
		[]expr.Any{ipv6.loadSource(reg), inSet(setInside), ipv6.loadDestination(reg),
			&expr.Lookup{SourceRegister: reg, SetName: setInside, Invert: true}},
		bridge(expr.MetaKeyOIFNAME, expr.CmpOpNeq), []expr.Any{&expr.Masq{}})})
}

// keepSolicitations keeps neighbor solicitations for virtual IPs on this node, because every node has these addresses.
// It is the IPv6 form of the rules for ARP in keepChain.
func keepSolicitations() []rule {
	const neighborSolicitation, targetOffset = 135, 8
	return []rule{{"virtual addresses are not asked for elsewhere", match(
		intoVXLAN(unix.ETH_P_IPV6), protocol(unix.IPPROTO_ICMPV6), []expr.Any{
			&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Len: 1},
			equals([]byte{neighborSolicitation}),
			&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: targetOffset, Len: 16},
			inSet(setVirtualsBridged),
		}, verdict(expr.VerdictDrop))}}
}

func entryElement(e plan.Entry) nftables.SetElement {
	return nftables.SetElement{Key: host32(e.Mark), Val: e.Addr.AsSlice()}
}

func parseEntry(e nftables.SetElement) (plan.Entry, error) {
	addr, ok := netip.AddrFromSlice(e.Val)
	if !ok || len(e.Key) != 4 {
		return plan.Entry{}, fmt.Errorf("element has a key of %d bytes and a value of %d bytes", len(e.Key), len(e.Val))
	}
	return plan.Entry{Mark: binary.NativeEndian.Uint32(e.Key), Addr: addr}, nil
}
