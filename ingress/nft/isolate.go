package nft

import (
	"encoding/binary"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file isolates the containers on the ingress network from each other. All services with a port or domain share
// it, so a direct connection would reach unpublished ports, and bypass host addresses and access restrictions.

const (
	setExempt        = "exempt"         // source . destination that may connect directly
	setExemptBridged = "exempt-bridged" // the same, of family bridge
)

func (f *family) exemptSets() []*nftables.Set {
	return []*nftables.Set{
		{Table: f.table, Name: setExempt, Concatenation: true, KeyType: f.addrAnd(f.addrType)},
		{Table: f.bridgeTable, Name: setExemptBridged, Concatenation: true, KeyType: f.addrAnd(f.addrType)},
	}
}

// toIsolated matches packets to addresses on the ingress network, unless their source and destination are in a set.
func (f *family) toIsolated(base plan.Base, exempt string) []expr.Any {
	return append(f.destinationIn(base.Ingress),
		f.loadSource(reg), f.loadDestination(f.afterAddr()),
		&expr.Lookup{SourceRegister: reg, SetName: exempt, Invert: true})
}

// isolateRules does for routed packets what isolateChain does for frames.
func (f *family) isolateRules(base plan.Base) []rule {
	if !base.Ingress.IsValid() {
		return nil
	}
	return []rule{{"no way around published ports", match(f.toIsolated(base, setExempt), verdict(expr.VerdictDrop))}}
}

// isolateChain keeps the containers on the ingress network's bridge apart. The frames of a connection through a
// published port are addressed to the bridge, until bridge-nf-call-iptables translates them at priority 0.
func (f *family) isolateChain(base plan.Base) baseChain {
	etherType := uint16(unix.ETH_P_IP)
	if f == ipv6 {
		etherType = unix.ETH_P_IPV6
	}
	// The bridge's name would be more exact than the engine's prefix for ports, but not all kernels can match it.
	toOthers := match([]expr.Any{
		&expr.Meta{Key: expr.MetaKeyPKTTYPE, Register: reg},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: reg, Data: []byte{unix.PACKET_HOST}},
		&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: reg}, equals(binary.BigEndian.AppendUint16(nil, etherType)),
		&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: reg}, equals([]byte("veth")),
	}, f.toIsolated(base, setExemptBridged))
	drop := verdict(expr.VerdictDrop)
	return baseChain{
		hooked(f.bridgeTable, "isolate", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -200),
		[]rule{
			{"no TCP around published ports", match(toOthers, protocol(unix.IPPROTO_TCP), firstOfTCP(), drop)},
			{"no UDP around published ports", match(toOthers, protocol(unix.IPPROTO_UDP), drop)},
		},
	}
}
