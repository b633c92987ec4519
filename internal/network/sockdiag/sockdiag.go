// Package sockdiag lists the TCP sockets in the network namespace of a process; see sock_diag(7). A list of listeners
// takes microseconds. For /proc/net/tcp, the kernel walks the whole machine's hash table of connections.
package sockdiag

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"

	"github.com/mdlayher/netlink"
)

// State is a state of TCP, as in Linux's include/net/tcp_states.h.
type State uint8

// These states can be listed.
const (
	Established State = 1
	Listen      State = 10
)

// These are Linux's values. On other systems, Open fails.
const (
	netlinkSockDiag, sockDiagByFamily = 4, 20
	familyIPv4, familyIPv6, tcp       = 2, 10, 6
	requestSize, messageSize          = 56, 72 // of inet_diag_req_v2 and inet_diag_msg
	attributeInfo                     = 2
)

// Socket is a TCP socket.
type Socket struct {
	State State
	// Local is an IPv6 address for every IPv6 socket.
	Local netip.AddrPort
	// Peer is the address of the other end.
	Peer netip.Addr
	// Backlog is the number of connections that a listener has not accepted.
	Backlog int
	// Cookie identifies the socket.
	Cookie uint64
	// Info is the kernel's struct tcp_info.
	Info []byte
}

// Conn is a connection to the kernel. It keeps its network namespace alive.
type Conn struct{ conn *netlink.Conn }

// Open connects to the network namespace of a process, such as "/proc/7". That needs CAP_SYS_ADMIN.
func Open(process string) (*Conn, error) {
	namespace, err := os.Open(process + "/ns/net")
	if err != nil {
		return nil, err
	}
	defer namespace.Close()
	conn, err := netlink.Dial(netlinkSockDiag, &netlink.Config{NetNS: int(namespace.Fd())})
	if err != nil {
		return nil, fmt.Errorf("open a socket in the container's network: %w", err)
	}
	return &Conn{conn}, nil
}

// Close closes the connection.
func (c *Conn) Close() error { return c.conn.Close() }

// List returns the sockets that are in one of the states. In each address family, listeners come first.
func (c *Conn) List(states ...State) (sockets []Socket, err error) {
	var mask uint32
	for _, state := range states {
		mask |= 1 << state
	}
	for _, family := range []byte{familyIPv4, familyIPv6} {
		request := make([]byte, requestSize)
		request[0], request[1], request[2] = family, tcp, 1<<(attributeInfo-1)
		binary.NativeEndian.PutUint32(request[4:], mask)
		responses, err := c.conn.Execute(netlink.Message{
			Header: netlink.Header{Type: sockDiagByFamily, Flags: netlink.Request | netlink.Dump}, Data: request,
		})
		if err != nil {
			return nil, fmt.Errorf("list sockets: %w", err)
		}
		for _, m := range responses {
			if len(m.Data) >= messageSize {
				sockets = append(sockets, parse(m.Data))
			}
		}
	}
	return sockets, nil
}

// parse reads an inet_diag_msg and its attributes.
func parse(message []byte) Socket {
	addr, peer := netip.AddrFrom16([16]byte(message[8:])), netip.AddrFrom16([16]byte(message[24:]))
	if message[0] == familyIPv4 {
		addr, peer = netip.AddrFrom4([4]byte(message[8:])), netip.AddrFrom4([4]byte(message[24:]))
	}
	s := Socket{
		State:   State(message[1]),
		Local:   netip.AddrPortFrom(addr, binary.BigEndian.Uint16(message[4:])),
		Peer:    peer,
		Cookie:  binary.NativeEndian.Uint64(message[44:]),
		Backlog: int(binary.NativeEndian.Uint32(message[56:])),
	}
	attributes, _ := netlink.UnmarshalAttributes(message[messageSize:]) // without them, Info is empty
	for _, a := range attributes {
		if a.Type == attributeInfo {
			s.Info = a.Data
		}
	}
	return s
}
