package nft

import (
	"encoding/binary"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file implements network isolation within the ingress network. A replica is confined if its service has a port
// bound to one host address, or a domain with an access restriction. Other containers must not connect to it directly,
// which would bypass the restriction.

const (
	setReachable        = "reachable"         // replicas that other containers on the ingress network may connect to
	setReachableBridged = "reachable-bridged" // the same, of family bridge
	setExempt           = "exempt"            // source . destination that may connect despite confinement
	setExemptBridged    = "exempt-bridged"    // the same, of family bridge
)

func (f *family) reachableSets() []*nftables.Set {
	return []*nftables.Set{
		{Table: f.table, Name: setReachable, KeyType: f.addrType},
		{Table: f.bridgeTable, Name: setReachableBridged, KeyType: f.addrType},
		{Table: f.table, Name: setExempt, Concatenation: true, KeyType: f.addrAnd(f.addrType)},
		{Table: f.bridgeTable, Name: setExemptBridged, Concatenation: true, KeyType: f.addrAnd(f.addrType)},
	}
}

// toConfined matches packets to the addresses on the ingress network that are neither reachable nor exempt.
func (f *family) toConfined(base plan.Base, reachable, exempt string) []expr.Any {
	return append(f.destinationIn(base.Ingress),
		f.loadDestination(reg), &expr.Lookup{SourceRegister: reg, SetName: reachable, Invert: true},
		f.loadSource(reg), f.loadDestination(f.afterAddr()),
		&expr.Lookup{SourceRegister: reg, SetName: exempt, Invert: true})
}

// confineRules does for routed packets what isolateChain does for frames.
func (f *family) confineRules(base plan.Base) []rule {
	if !base.Confining {
		return nil
	}
	confined := f.toConfined(base, setReachable, setExempt)
	return []rule{{"no way around a host address", match(confined, verdict(expr.VerdictDrop))}}
}

// isolateChain keeps the containers on the ingress network's bridge away from replicas with a port on one host address
// or a domain with an access restriction. The frames of a connection through a published port are addressed to the
// bridge, until bridge-nf-call-iptables translates them at priority 0. Not all kernels track connections on a bridge,
// so UDP replies to these replicas are dropped too.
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
	}, f.toConfined(base, setReachableBridged, setExemptBridged))
	drop := verdict(expr.VerdictDrop)
	return baseChain{
		hooked(f.bridgeTable, "isolate", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -200),
		[]rule{
			{"no TCP around a host address", match(toOthers, protocol(unix.IPPROTO_TCP), firstOfTCP(), drop)},
			{"no UDP around a host address", match(toOthers, protocol(unix.IPPROTO_UDP), drop)},
		},
	}
}
