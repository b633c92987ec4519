package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// Members are the other nodes of the cluster. A stranger is any other machine that sends this node VXLAN packets with
// one of the cluster's VXLAN ids.

const (
	setMembers = "members" // addresses of the other nodes
	setVNIs    = "vnis"    // VXLAN ids, as the second word of VXLAN's header
	// setStrangers has the senders of dropped VXLAN packets. The kernel adds and removes its elements.
	setStrangers = "strangers"
)

func (f *family) memberSets() []*nftables.Set {
	return []*nftables.Set{
		{Table: f.table, Name: setMembers, KeyType: f.addrType},
		{Table: f.table, Name: setVNIs, KeyByteOrder: binaryutil.BigEndian, KeyType: nftables.TypeMark},
		{
			Table: f.table, Name: setStrangers, KeyType: f.addrType,
			Dynamic: true, HasTimeout: true, Timeout: 10 * time.Second, Size: 16,
		},
	}
}

// onlyMembers returns the rules that drop VXLAN packets of other machines. Packets with other VXLAN ids pass, because
// the machine may use the same port for networks of its own.
func (f *family) onlyMembers(base plan.Base) []rule {
	const vniOffset = 8 + 4 // after UDP's header and VXLAN's flags
	stranger := match(udpTo(base.VXLANPort), []expr.Any{
		f.loadSource(reg), &expr.Lookup{SourceRegister: reg, SetName: setMembers, Invert: true},
		&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: vniOffset, Len: 4},
		inSet(setVNIs),
	})
	// These are two rules, because the first one ends early when its set is full.
	return []rule{
		{"remember other senders", match(stranger, []expr.Any{
			f.loadSource(reg), &expr.Dynset{SrcRegKey: reg, SetName: setStrangers, Operation: unix.NFT_DYNSET_OP_UPDATE},
		})},
		{"overlay networks are for members only", match(stranger, []expr.Any{&expr.Counter{}}, verdict(expr.VerdictDrop))},
	}
}

// Strangers returns some of the senders whose VXLAN packets were dropped in the last ten seconds, without those that
// have become members since.
func (t *Table) Strangers() (senders []netip.Addr, err error) {
	if !t.known {
		return nil, nil
	}
	if err := readSet(t, setStrangers, &senders, parseMember); err != nil {
		return nil, errors.Join(err, t.connect()) // the rest of the response may still arrive on the old socket
	}
	slices.SortFunc(senders, netip.Addr.Compare)
	return slices.DeleteFunc(senders, func(a netip.Addr) bool { return slices.Contains(t.have.Members, a) }), nil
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
