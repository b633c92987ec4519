package nft

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file encodes the values of a plan.Table as elements of nftables sets and maps, and parses them back. A slot is
// an index in a port's map of backends, a dispatch element leads to a port's chain, a loop is a pair of source and
// destination address, and a guarded element is a device name.

// Keys and values have the kernel's encoding: parts of a concatenation are padded to 4 bytes, numbers made by the
// kernel are in host byte order, and numbers from packets in network byte order.

const deviceNameLen = 16

func portElement(k plan.PortKey) nftables.SetElement {
	b := append(k.Addr.AsSlice(), byte(k.Protocol), 0, 0, 0)
	b = binary.BigEndian.AppendUint16(b, k.Port)
	return nftables.SetElement{Key: append(b, 0, 0)}
}

func parsePort(e nftables.SetElement) (plan.PortKey, error) {
	if len(e.Key) != 8 {
		return plan.PortKey{}, fmt.Errorf("port has %d bytes instead of 8", len(e.Key))
	}
	return plan.PortKey{Protocol: plan.Protocol(e.Key[0]), Port: binary.BigEndian.Uint16(e.Key[4:])}, nil
}

func addressElement(a netip.Addr) nftables.SetElement {
	return nftables.SetElement{Key: a.AsSlice()}
}

func parseVirtual(e nftables.SetElement) (plan.PortKey, error) {
	a, ok := netip.AddrFromSlice(e.Key)
	if !ok {
		return plan.PortKey{}, fmt.Errorf("address has %d bytes instead of 4 or 16", len(e.Key))
	}
	return plan.PortKey{Virtual: a}, nil
}

// keyElement returns the element for a port or a virtual IP.
func keyElement(k plan.PortKey) nftables.SetElement {
	if k.Virtual.IsValid() {
		return addressElement(k.Virtual)
	}
	return portElement(k)
}

func dispatchElement(k plan.PortKey) nftables.SetElement {
	e := keyElement(k)
	e.VerdictData = &expr.Verdict{Kind: expr.VerdictGoto, Chain: portName(k)}
	return e
}

// slotElement returns the element that maps a slot to a backend. Backends of a virtual IP have no port.
func slotElement(index int, a netip.AddrPort) nftables.SetElement {
	addr := a.Addr().AsSlice()
	if a.Port() == 0 {
		return nftables.SetElement{Key: host32(uint32(index)), Val: addr}
	}
	val := binary.BigEndian.AppendUint16(addr, a.Port())
	return nftables.SetElement{Key: host32(uint32(index)), Val: append(val, 0, 0)}
}

func parseSlot(e nftables.SetElement) (int, netip.AddrPort, error) {
	val, port := e.Val, uint16(0)
	if n := len(val); n == 4+4 || n == 16+4 {
		val, port = val[:n-4], binary.BigEndian.Uint16(val[n-4:])
	}
	addr, ok := netip.AddrFromSlice(val)
	if len(e.Key) != 4 || !ok {
		return 0, netip.AddrPort{}, fmt.Errorf("backend entry has a key of %d bytes and a value of %d bytes",
			len(e.Key), len(e.Val))
	}
	return int(binary.NativeEndian.Uint32(e.Key)), netip.AddrPortFrom(addr, port), nil
}

func deviceName(name string) []byte {
	b := make([]byte, deviceNameLen)
	copy(b, name)
	return b
}

func parseDevice(b []byte) string {
	name, _, _ := bytes.Cut(b, []byte{0})
	return string(name)
}

func guardedElement(device string) nftables.SetElement {
	return nftables.SetElement{Key: deviceName(device)}
}

// bridgeElement returns the element for packets that arrive and leave through the same bridge. A rule cannot compare
// two devices by itself.
func bridgeElement(bridge string) nftables.SetElement {
	return nftables.SetElement{Key: append(deviceName(bridge), deviceName(bridge)...)}
}

func peerElement(p plan.PeerMark) nftables.SetElement {
	key := append(deviceName(p.Device), p.MAC[:]...)
	return nftables.SetElement{Key: append(key, 0, 0), Val: host32(p.Mark)}
}

func parsePeer(e nftables.SetElement) (plan.PeerMark, error) {
	if len(e.Key) != deviceNameLen+8 || len(e.Val) != 4 {
		return plan.PeerMark{}, fmt.Errorf("peer has a key of %d bytes and a value of %d bytes", len(e.Key), len(e.Val))
	}
	return plan.PeerMark{
		Device: parseDevice(e.Key[:deviceNameLen]),
		MAC:    plan.MAC(e.Key[deviceNameLen : deviceNameLen+6]),
		Mark:   binary.NativeEndian.Uint32(e.Val),
	}, nil
}

func loopElement(l plan.Loop) nftables.SetElement {
	return nftables.SetElement{Key: append(l.Src.AsSlice(), l.Dst.AsSlice()...)}
}

func parseLoop(e nftables.SetElement) (plan.Loop, error) {
	if len(e.Key) != 8 && len(e.Key) != 32 {
		return plan.Loop{}, fmt.Errorf("pair of addresses has %d bytes instead of 8 or 32", len(e.Key))
	}
	src, _ := netip.AddrFromSlice(e.Key[:len(e.Key)/2])
	dst, _ := netip.AddrFromSlice(e.Key[len(e.Key)/2:])
	return plan.Loop{Src: src, Dst: dst}, nil
}

// prefixElements returns the two ends of an interval: its first address, and the first address after it.
func prefixElements(p netip.Prefix) []nftables.SetElement {
	elements := []nftables.SetElement{{Key: p.Masked().Addr().AsSlice()}}
	if end := after(p); end.IsValid() {
		elements = append(elements, nftables.SetElement{Key: end.AsSlice(), IntervalEnd: true})
	}
	return elements
}

// after returns the first address after a prefix, or an invalid one if there is none.
func after(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for i, mask := range net.CIDRMask(p.Bits(), p.Addr().BitLen()) {
		b[i] |= ^mask
	}
	last, _ := netip.AddrFromSlice(b)
	return last.Next()
}

// parsePrefixes converts the ends of disjoint intervals to prefixes.
func parsePrefixes(elements []nftables.SetElement) ([]netip.Prefix, error) {
	var out []netip.Prefix
	ends := map[netip.Addr]bool{{}: true}
	for _, e := range elements {
		switch at, ok := netip.AddrFromSlice(e.Key); {
		case !ok:
			return nil, fmt.Errorf("address has %d bytes instead of 4 or 16", len(e.Key))
		case e.IntervalEnd:
			ends[at] = true
		default:
			out = append(out, netip.PrefixFrom(at, at.BitLen()))
		}
	}
	for i := range out {
		for !ends[after(out[i])] {
			out[i] = netip.PrefixFrom(out[i].Addr(), out[i].Bits()-1)
		}
	}
	return out, nil
}
