package nft

import (
	"encoding/binary"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file has the rules for an underlay that is too narrow for the packets of an overlay network; ingress/plan/mtu.go
// explains them. They see bridged packets through br_netfilter.

// mtuChains returns the chains that make packets fit base.PathMTU.
func (f *family) mtuChains(base plan.Base) []baseChain {
	const filter, mangle = nftables.ChainTypeFilter, -140
	const tcpHeader = 20
	mss := base.PathMTU - f.headerSize - tcpHeader
	var in, out []rule
	for _, prefix := range []string{plan.BridgeName(""), plan.VXLANName("")} {
		device := func(key expr.MetaKey) []expr.Any {
			return []expr.Any{&expr.Meta{Key: key, Register: reg}, equals([]byte(prefix))}
		}
		in = append(in, rule{"segments fit the underlay", match(device(expr.MetaKeyIIFNAME), clampMSS(mss))})
		out = append(out,
			rule{"segments fit the underlay", match(device(expr.MetaKeyOIFNAME), clampMSS(mss))},
			rule{"larger packets are fragmented", match(device(expr.MetaKeyOIFNAME), longerThan(base.PathMTU),
				[]expr.Any{value(host32(plan.MarkOversized)), markPacket()})})
	}
	chains := []baseChain{
		{hooked(f.table, "mtu-in", filter, nftables.ChainHookPrerouting, mangle), in},
		{hooked(f.table, "mtu-out", filter, nftables.ChainHookPostrouting, mangle), out},
	}
	if f == ipv6 {
		return chains
	}
	// A chain of this type routes a packet again if its mark has changed.
	reroute := hooked(f.table, "mtu-reroute", nftables.ChainTypeRoute, nftables.ChainHookOutput, -160)
	return append(chains, baseChain{reroute, []rule{{"VXLAN takes the machine's own route", []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: reg}, equals(host32(plan.MarkOversized)),
		value(host32(0)), markPacket(),
	}}}})
}

// clampMSS sets the maximum segment size of a SYN. The kernel never raises it.
func clampMSS(size int) []expr.Any {
	const syn, optionMSS = 0x02, 2
	return match(protocol(unix.IPPROTO_TCP),
		[]expr.Any{&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: 13, Len: 1}},
		masked([]byte{syn}, []byte{syn}),
		[]expr.Any{
			value(binary.BigEndian.AppendUint16(nil, uint16(size))),
			&expr.Exthdr{SourceRegister: reg, Op: expr.ExthdrOpTcpopt, Type: optionMSS, Offset: 2, Len: 2},
		})
}

// longerThan matches packets of more than that many bytes.
func longerThan(size int) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyLEN, Register: reg},
		&expr.Byteorder{SourceRegister: reg, DestRegister: reg, Op: expr.ByteorderHton, Len: 4, Size: 4},
		&expr.Cmp{Op: expr.CmpOpGt, Register: reg, Data: network32(uint32(size))},
	}
}
