package nft

import (
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file has the building blocks of the mesh's nftables rules: expressions that load a field into a register,
// compare it, or act on the packet. As in nft's syntax, "a . b" is a concatenated key.

// Registers. Register 1 has 16 bytes, which are also the 4 byte registers 8 to 11. Concatenated keys use consecutive
// 4 byte registers.
const (
	reg    = 1
	reg32  = 8
	second = reg32 + 1 // follows a first part of up to 4 bytes
	fifth  = reg32 + 4 // follows a device name
)

// rule is a rule to write. Its comment explains it to people, and identifies it when the table is read.
type rule struct {
	comment string
	exprs   []expr.Any
}

// match concatenates the parts of a rule.
func match(parts ...[]expr.Any) []expr.Any {
	var all []expr.Any
	for _, p := range parts {
		all = append(all, p...)
	}
	return all
}

func host32(v uint32) []byte { return binary.NativeEndian.AppendUint32(nil, v) }

func equals(data []byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: data} }

// masked compares the register with v under a mask.
func masked(mask, v []byte) []expr.Any {
	return []expr.Any{
		&expr.Bitwise{
			SourceRegister: reg,
			DestRegister:   reg,
			Len:            uint32(len(mask)),
			Mask:           mask,
			Xor:            make([]byte, len(mask)),
		},
		equals(v),
	}
}

func (f *family) loadSource(to uint32) expr.Any {
	return f.loadAddr(to, f.sourceOffset)
}

func (f *family) loadDestination(to uint32) expr.Any {
	return f.loadAddr(to, f.sourceOffset+f.addrType.Bytes)
}

func (f *family) loadAddr(to, offset uint32) expr.Any {
	return &expr.Payload{DestRegister: to, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: f.addrType.Bytes}
}

// loadPort loads "protocol . destination port".
func loadPort() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg},
		&expr.Payload{DestRegister: second, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
	}
}

// loadNeighbour loads "input device . source MAC".
func loadNeighbour() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: reg},
		&expr.Payload{DestRegister: fifth, Base: expr.PayloadBaseLLHeader, Offset: 6, Len: 6},
	}
}

// arpOut matches ARP packets that leave through a VXLAN device of the mesh.
func arpOut() []expr.Any { return intoVXLAN(unix.ETH_P_ARP) }

func intoVXLAN(etherType uint16) []expr.Any {
	return []expr.Any{
		&expr.Meta{
			Key:      expr.MetaKeyPROTOCOL,
			Register: reg,
		}, equals(binary.BigEndian.AppendUint16(nil, etherType)),
		&expr.Meta{Key: expr.MetaKeyOIFNAME, Register: reg}, equals([]byte(plan.VXLANName(""))), // a prefix
	}
}

// arpSender and arpTarget load the sender's and the requested address of an ARP packet.
func arpSender() []expr.Any {
	return []expr.Any{&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseNetworkHeader, Offset: 14, Len: 4}}
}

func arpTarget() []expr.Any {
	return []expr.Any{&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseNetworkHeader, Offset: 24, Len: 4}}
}

// inSet matches if the key in the register is in a set.
func inSet(name string) expr.Any { return &expr.Lookup{SourceRegister: reg, SetName: name} }

// mapped replaces the key in the register by its value in a map. It does not match if the map has no such key.
func mapped(name string) expr.Any {
	return &expr.Lookup{SourceRegister: reg, DestRegister: reg, IsDestRegSet: true, SetName: name}
}

// verdictOf continues with the chain to which a map assigns the key.
func verdictOf(name string) expr.Any {
	return &expr.Lookup{SourceRegister: reg, DestRegister: unix.NFT_REG_VERDICT, IsDestRegSet: true, SetName: name}
}

func (f *family) destinationIn(p netip.Prefix) []expr.Any {
	if !p.IsValid() {
		p = netip.PrefixFrom(f.unrouted, f.unrouted.BitLen())
	}
	return append([]expr.Any{f.loadDestination(reg)}, inPrefix(p)...)
}

// inPrefix matches if the address in the register is in p.
func inPrefix(p netip.Prefix) []expr.Any {
	return masked(net.CIDRMask(p.Bits(), p.Addr().BitLen()), p.Masked().Addr().AsSlice())
}

func protocol(p byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg}, equals([]byte{p})}
}

// transport compares bytes of a packet's transport header.
func transport(offset uint32, want ...byte) []expr.Any {
	return []expr.Any{&expr.Payload{
		DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: uint32(len(want)),
	}, equals(want)}
}

// firstOfTCP matches the first packet of a TCP connection.
func firstOfTCP() []expr.Any {
	const fin, syn, rst, ack = 0x01, 0x02, 0x04, 0x10
	return append(
		[]expr.Any{&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: 13, Len: 1}},
		masked([]byte{fin | syn | rst | ack}, []byte{syn})...)
}

type direction byte

const (
	original direction = 0
	reply    direction = 1
)

func connection(d direction) []expr.Any {
	return []expr.Any{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: reg}, equals([]byte{byte(d)})}
}

func newConnection() []expr.Any { return stateBit(expr.CtStateBitNEW, expr.CmpOpNeq) }

// tracked matches packets that no earlier rule has excluded from connection tracking.
func tracked() []expr.Any { return stateBit(expr.CtStateBitUNTRACKED, expr.CmpOpEq) }

// stateBit compares one bit of the connection's state with zero.
func stateBit(bit uint32, op expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: expr.CtKeySTATE, Register: reg},
		&expr.Bitwise{SourceRegister: reg, DestRegister: reg, Len: 4, Mask: host32(bit), Xor: make([]byte, 4)},
		&expr.Cmp{Op: op, Register: reg, Data: make([]byte, 4)},
	}
}

func connectionMark(mask, v uint32) []expr.Any {
	return append([]expr.Any{&expr.Ct{Key: expr.CtKeyMARK, Register: reg}}, masked(host32(mask), host32(v))...)
}

// notFrom matches packets that arrived through another device.
func notFrom(device string) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: reg},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: reg, Data: deviceName(device)},
	}
}

// markConnection sets the connection's mark to the register.
func markConnection() expr.Any {
	return &expr.Ct{Key: expr.CtKeyMARK, Register: reg, SourceRegister: true}
}

// markPacket sets the packet's mark to the register.
func markPacket() expr.Any {
	return &expr.Meta{Key: expr.MetaKeyMARK, Register: reg, SourceRegister: true}
}

func value(v []byte) expr.Any { return &expr.Immediate{Register: reg, Data: v} }

// udpTo matches UDP packets to a port.
func udpTo(port uint16) []expr.Any {
	return append(protocol(unix.IPPROTO_UDP),
		&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		equals(binary.BigEndian.AppendUint16(nil, port)))
}

// sourceIs replaces the source address of the connection by a.
func (f *family) sourceIs(a netip.Addr) []expr.Any {
	if a.BitLen() != f.unrouted.BitLen() {
		a = f.unrouted // no port is published, so no packet gets here
	}
	return []expr.Any{
		value(a.AsSlice()), &expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(f.table.Family), RegAddrMin: reg},
	}
}

// onItsBridge matches packets to an address of the device through which they arrived. For a virtual IP that is
// the bridge of its network.
func onItsBridge() []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: reg, ResultADDRTYPE: true, FlagDADDR: true, FlagIIF: true},
		equals(host32(unix.RTN_LOCAL)),
	}
}

// localDestination matches packets to an address of this node.
func localDestination() []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: reg, ResultADDRTYPE: true, FlagDADDR: true},
		equals(host32(unix.RTN_LOCAL)),
	}
}
