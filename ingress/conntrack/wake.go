package conntrack

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// waker makes the client of a forgotten TCP connection send a packet, which gets a reset. A client that only waits, as
// a queue's worker does, would otherwise never learn that its server has lost power. The reset cannot be sent at once,
// because it needs the connection's sequence number.
//
// It has a raw socket for each address family.
type waker struct{ sockets map[int]int }

// openWaker leaves out a family that the kernel lacks.
func openWaker() *waker {
	w := &waker{map[int]int{}}
	for _, family := range []int{unix.AF_INET, unix.AF_INET6} {
		if fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_RAW); err == nil {
			w.sockets[family] = fd
		}
	}
	return w
}

func (w *waker) close() {
	for _, fd := range w.sockets {
		_ = unix.Close(fd) // nothing is buffered
	}
}

// wake sends one packet. If that is lost, the client gets its reset when it writes.
func (w *waker) wake(client, server netip.AddrPort) {
	family, to := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: client.Addr().As16()})
	if client.Addr().Is4() {
		family, to = unix.AF_INET, &unix.SockaddrInet4{Addr: client.Addr().As4()}
	}
	if fd, ok := w.sockets[family]; ok {
		_ = unix.Sendto(fd, strayACK(server, client), 0, to)
	}
}

// strayACK returns an IP packet with an empty segment whose numbers are 0. TCP responds to a segment outside its window
// with an ACK (RFC 9293, 3.10.7.4), as it does a keep-alive.
func strayACK(from, to netip.AddrPort) []byte {
	const length, ack, hops = 20, 0x10, 64
	addrs, segment := slices.Concat(from.Addr().AsSlice(), to.Addr().AsSlice()), make([]byte, length)
	binary.BigEndian.PutUint16(segment, from.Port())
	binary.BigEndian.PutUint16(segment[2:], to.Port())
	segment[12], segment[13] = length/4<<4, ack
	sum := unix.IPPROTO_TCP + length
	for word := range slices.Chunk(slices.Concat(addrs, segment), 2) {
		sum += int(binary.BigEndian.Uint16(word))
		sum = sum&0xffff + sum>>16
	}
	binary.BigEndian.PutUint16(segment[16:], ^uint16(sum))
	if to.Addr().Is4() { // the kernel fills in length, id and checksum
		return slices.Concat([]byte{0: 0x45, 8: hops, 9: unix.IPPROTO_TCP, 11: 0}, addrs, segment)
	}
	return slices.Concat([]byte{0: 0x60, 5: length, 6: unix.IPPROTO_TCP, 7: hops}, addrs, segment)
}
