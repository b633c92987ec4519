package nft

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file has the nftables rules that isolate containers and protect their DNS server ("names"). setInside has the
// subnets of the overlay networks and loopback, and setBridges pairs each overlay bridge with itself. For IPv6,
// setGuarded has the bridges whose containers must not connect to the outside.

// protectContainers returns the rules for network isolation, which keep other machines and other networks away from
// containers. The engine's rules are not enough: they depend on its version, on the network's gateway mode and on the
// policy of FORWARD.
func (f *family) protectContainers(base plan.Base) []rule {
	const destinationTranslated = 1 << 5 // IPS_DST_NAT
	accept, drop := verdict(expr.VerdictAccept), verdict(expr.VerdictDrop)
	return slices.Concat([]rule{
		// A container that acts as a router may send the same connection on to another network.
		{"within one network is decided for each packet", match(connectionMark(^uint32(0), plan.MarkWithinNetwork),
			loadDevices(), []expr.Any{
				&expr.Lookup{SourceRegister: reg, SetName: setBridges, Invert: true}, value(host32(0)), markConnection(),
			})},
		{"connections of the mesh", match(connectionMark(plan.MarkMask, plan.MarkOurs), accept)},
		{"replies", match(connection(reply), accept)},
		{"ports that the engine publishes", match([]expr.Any{&expr.Ct{Key: expr.CtKeySTATUS, Register: reg}},
			masked(host32(destinationTranslated), host32(destinationTranslated)), accept)},
	}, f.isolateRules(base), []rule{
		// On a replica's node, a connection to its virtual IP looks like any other between two containers.
		{"the firewall does not apply within one network", match(
			withinNetwork(), notFrom(base.Bridge), []expr.Any{value(host32(plan.MarkWithinNetwork)), markConnection()})},
		{"within one network", match(withinNetwork(), accept)},
		{"containers are reached by published ports only", match(bridge(expr.MetaKeyOIFNAME, expr.CmpOpEq), drop)},
		{"so are replicas on other nodes", match(f.destinationIn(base.Ingress), notFrom(base.Bridge), drop)},
	}, f.only(ipv6, rule{"internal networks have no way out",
		match([]expr.Any{&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: reg}, inSet(setGuarded)}, drop)}))
}

// withinNetwork matches packets that enter and leave through the bridge of one overlay network.
func withinNetwork() []expr.Any { return append(loadDevices(), inSet(setBridges)) }

// loadDevices loads "input device . output device".
func loadDevices() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: reg},
		&expr.Meta{Key: expr.MetaKeyOIFNAME, Register: fifth},
	}
}

// protectDNS returns the rule that keeps other machines away from the DNS server of containers. A container that
// was disconnected from its overlay network keeps its DNS server, and sends queries through another bridge.
func protectDNS(proto byte) rule {
	return rule{"the name server is for containers only", match(
		protocol(proto), toDNSServer(),
		[]expr.Any{
			// The machine's own address may be in an overlay subnet, and have another DNS server.
			&expr.Fib{Register: reg, ResultADDRTYPE: true, FlagDADDR: true, FlagIIF: true},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: reg, Data: host32(unix.RTN_LOCAL)},
		},
		bridge(expr.MetaKeyIIFNAME, expr.CmpOpNeq), notFrom("lo"), notFrom("docker0"), verdict(expr.VerdictDrop),
	)}
}

// exemptDNS returns the rule that keeps a published port 53 from intercepting queries for the node's DNS servers.
func exemptDNS() rule {
	return rule{"name servers keep their port", match(toDNSServer(), verdict(expr.VerdictAccept))}
}

// delayDNS returns the rule that makes a DNS lookup wait while the daemon restarts. A resolver retries after a
// timeout, but gives up at once if the kernel says that the port is closed.
func delayDNS() rule {
	const unreachable, port, quoted = 3, 3, 8 // ICMP's type and code, and where it quotes the packet
	return rule{"lookups wait for the name server", match(
		protocol(unix.IPPROTO_ICMP), bridge(expr.MetaKeyOIFNAME, expr.CmpOpEq), transport(0, unreachable, port),
		transport(quoted+9, unix.IPPROTO_UDP), transport(quoted+22, 0, 53),
		[]expr.Any{
			ipv4.loadSource(reg), inSet(setInside), &expr.Lookup{SourceRegister: reg, SetName: setVirtuals, Invert: true},
		},
		verdict(expr.VerdictDrop),
	)}
}

// toDNSServer matches packets to port 53 on an overlay network, or on a loopback address other than 127.0.0.1.
func toDNSServer() []expr.Any {
	const port = 53
	return []expr.Any{
		&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		equals(binary.BigEndian.AppendUint16(nil, port)),
		ipv4.loadDestination(reg), inSet(setInside),
		ipv4.loadDestination(reg), &expr.Cmp{Op: expr.CmpOpNeq, Register: reg, Data: []byte{127, 0, 0, 1}},
	}
}

// bridge compares the name of a packet's device with the prefix that the bridges of overlay networks have.
func bridge(device expr.MetaKey, op expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: device, Register: reg},
		&expr.Cmp{Op: op, Register: reg, Data: []byte(plan.BridgeName(""))},
	}
}

func verdict(kind expr.VerdictKind) []expr.Any { return []expr.Any{&expr.Verdict{Kind: kind}} }
