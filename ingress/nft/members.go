package nft

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

const (
	setMembers = "members" // addresses of the other nodes
	setVNIs    = "vnis"    // VXLAN ids, as the second word of VXLAN's header
)

func (f *family) memberSets() []*nftables.Set {
	return []*nftables.Set{
		{Table: f.table, Name: setMembers, KeyType: f.addrType},
		{Table: f.table, Name: setVNIs, KeyByteOrder: binaryutil.BigEndian, KeyType: nftables.TypeMark},
	}
}

// onlyMembers returns the rule that drops VXLAN packets of other machines. Packets with other VXLAN ids pass, because
// the machine may use the same port for networks of its own.
func (f *family) onlyMembers(base plan.Base) rule {
	const vniOffset = 8 + 4 // after UDP's header and VXLAN's flags
	return rule{"overlay networks are for members only", match(udpTo(base.VXLANPort), []expr.Any{
		f.loadSource(reg), &expr.Lookup{SourceRegister: reg, SetName: setMembers, Invert: true},
		&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: vniOffset, Len: 4},
		inSet(setVNIs), &expr.Counter{},
	}, verdict(expr.VerdictDrop))}
}

func parseMember(e nftables.SetElement) (netip.Addr, error) {
	k, err := parseVirtual(e)
	return k.Virtual, err
}

func vniElement(vni uint32) nftables.SetElement { return nftables.SetElement{Key: network32(vni << 8)} }

func parseVNI(e nftables.SetElement) (uint32, error) {
	if len(e.Key) != 4 {
		return 0, fmt.Errorf("VXLAN id has %d bytes instead of 4", len(e.Key))
	}
	return binary.BigEndian.Uint32(e.Key) >> 8, nil
}
