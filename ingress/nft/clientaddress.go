package nft

import (
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file preserves the client IP of containers that connect to a service's virtual IP. Such a connection has
// MarkVirtual, and is masqueraded so that its replies return through this node. With br_netfilter, the bridge can
// reverse the NAT instead; the connection then gets MarkVirtualBridged, and keeps its source address.

// setSelf has "backend . the same backend". The kernel adds and removes its elements.
const setSelf = "self"

func (f *family) selfSet() *nftables.Set {
	return &nftables.Set{
		Table: f.table, Name: setSelf, Concatenation: true, KeyType: f.addrAnd(f.addrType),
		Dynamic: true, HasTimeout: true, Timeout: time.Minute, Size: 65535,
	}
}

// clientAddressChain exempts a connection to a virtual IP from masquerading if its replies cross this node's bridge
// anyway. That is not so for a replica that reaches itself, for a source outside the network's subnet, and for the node
// itself, whose packets do not pass this hook. The chain follows destination NAT, which has priority -100.
func (f *family) clientAddressChain() baseChain {
	sourceOnBridge := []expr.Any{
		&expr.Fib{Register: reg, ResultOIF: true, FlagSADDR: true, FlagIIF: true},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: reg, Data: host32(0)},
	}
	// nftables cannot compare two fields of a packet. So this stores the pair that equal addresses would form, and looks
	// up the actual pair. If the set is full, the rule ends and the connection is masqueraded.
	toAnother := []expr.Any{
		f.loadDestination(reg), f.loadDestination(f.afterAddr()),
		&expr.Dynset{SrcRegKey: reg, SetName: setSelf, Operation: unix.NFT_DYNSET_OP_UPDATE},
		f.loadSource(reg), f.loadDestination(f.afterAddr()),
		&expr.Lookup{SourceRegister: reg, SetName: setSelf, Invert: true},
	}
	return baseChain{
		hooked(f.table, "client-address", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -90),
		[]rule{{"containers keep their address through virtual IPs", match(
			newConnection(), connectionMark(^uint32(0), plan.MarkVirtual), sourceOnBridge, toAnother,
			[]expr.Any{value(host32(plan.MarkVirtualBridged)), markConnection()},
		)}},
	}
}
