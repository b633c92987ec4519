package proxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
)

func TestNoClientIsPassedOnBeforeAdmit(t *testing.T) {
	errDialed := errors.New("dialed")
	p, err := Listen("tcp", netip.MustParseAddrPort("[::1]:0"), netip.AddrPort{},
		func(context.Context, string, netip.Addr, netip.AddrPort) (net.Conn, error) { return nil, errDialed })
	if err != nil {
		t.Skipf("this machine has no IPv6: %v", err)
	}
	defer p.Close()
	for _, admitted := range []bool{false, true} {
		if _, err := p.connect(netip.IPv6Loopback()); errors.Is(err, errDialed) != admitted {
			t.Errorf("admitted %t: %v", admitted, err)
		}
		p.Admit()
	}
}
