package synqueue

import (
	"encoding/binary"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// headerBytes is how much of a packet the daemon reads: the longest IPv4 header, and the ports.
const headerBytes = 60 + 4

type packetID uint32

// packet is a queued SYN. Its addresses are invalid if its headers are unusual.
type packet struct {
	id                  packetID
	source, destination netip.AddrPort
}

// parsePacket parses the data of the kernel's message.
func parsePacket(data []byte) (p packet, ok bool) {
	const netfilterHeader = 4
	if len(data) < netfilterHeader {
		return p, false
	}
	attributes, err := netlink.UnmarshalAttributes(data[netfilterHeader:])
	if err != nil {
		return p, false
	}
	for _, a := range attributes {
		switch {
		case a.Type == attrPacketHeader && len(a.Data) >= 4:
			p.id, ok = packetID(binary.BigEndian.Uint32(a.Data)), true
		case a.Type == attrPayload:
			p.source, p.destination = parseAddresses(a.Data)
		}
	}
	return p, ok
}

// parseAddresses parses the beginning of an IP packet with a TCP segment.
func parseAddresses(ip []byte) (source, destination netip.AddrPort) {
	const ipv4Header, ipv6Header, nextHeaderOffset = 20, 40, 6
	var from, to netip.Addr
	var tcp []byte
	switch {
	case len(ip) >= ipv4Header && ip[0]>>4 == 4:
		from, to = netip.AddrFrom4([4]byte(ip[12:])), netip.AddrFrom4([4]byte(ip[16:]))
		tcp = ip[min(len(ip), 4*int(ip[0]&0x0f)):]
	case len(ip) >= ipv6Header && ip[nextHeaderOffset] == unix.IPPROTO_TCP:
		from, to = netip.AddrFrom16([16]byte(ip[8:])), netip.AddrFrom16([16]byte(ip[24:]))
		tcp = ip[ipv6Header:]
	}
	if len(tcp) < 4 {
		return source, destination
	}
	return netip.AddrPortFrom(from, binary.BigEndian.Uint16(tcp)), netip.AddrPortFrom(to, binary.BigEndian.Uint16(tcp[2:]))
}
