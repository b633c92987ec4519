package nft

import (
	"encoding/binary"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// isolateChain keeps the containers on the ingress network's bridge apart. They belong to unrelated services, and one
// may publish a port on a loopback address only. The frames of a connection through a published port are addressed to
// the bridge, until bridge-nf-call-iptables translates them at priority 0.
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
	}, f.destinationIn(base.Ingress))
	drop := verdict(expr.VerdictDrop)
	return baseChain{
		hooked(f.bridgeTable, "isolate", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -200),
		[]rule{
			{"no TCP between containers on ingress", match(toOthers, protocol(unix.IPPROTO_TCP), firstOfTCP(), drop)},
			{"no UDP between containers on ingress", match(toOthers, protocol(unix.IPPROTO_UDP), drop)},
		},
	}
}
