// Package claim reserves loopback ports for tests. A port stays reserved while nothing listens on it, so that a node
// that stops and starts again gets it back although other tests run in this process and in others.
//
// A reservation holds the UDP port of the same number, which does not disturb TCP. The kernel gives a port to one
// process only and releases it when the process exits.
package claim

import (
	"math/rand/v2"
	"net"
	"net/netip"
)

// The reserved ports are below those of outgoing connections (from 32768 on by default).
const (
	first = 10000
	last  = 31999
)

// TB is the part of *testing.T, *testing.B and *testing.F that Addr uses.
type TB interface {
	Helper()
	Cleanup(func())
	Fatalf(format string, args ...any)
}

// Addr returns a loopback address with a free TCP port. No other call returns the same port while the test runs.
func Addr(t TB) netip.AddrPort {
	t.Helper()
	var err error
	for range 1000 {
		addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(first+rand.IntN(last-first+1)))
		var held *net.UDPConn
		if held, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(addr)); err != nil {
			continue // reserved by another test, or in use
		}
		if err = free(addr); err != nil {
			held.Close()
			continue
		}
		t.Cleanup(func() { held.Close() })
		return addr
	}
	t.Fatalf("no free loopback port between %d and %d: %v", first, last, err)
	return netip.AddrPort{}
}

// free returns an error unless the port is free on this address and on all addresses together.
func free(addr netip.AddrPort) error {
	for _, a := range []netip.AddrPort{addr, netip.AddrPortFrom(netip.IPv4Unspecified(), addr.Port())} {
		l, err := net.ListenTCP("tcp4", net.TCPAddrFromAddrPort(a))
		if err != nil {
			return err
		}
		l.Close()
	}
	return nil
}
