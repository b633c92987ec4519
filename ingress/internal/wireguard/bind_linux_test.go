package wireguard

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/internal/command"
	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

func TestPacketsOfBothIPVersionsReachTheirDestination(t *testing.T) {
	need.Root(t)
	bind := newDualStackBind()
	defer bind.Close()
	ipv6 := netip.MustParseAddr("2001:db8::2")
	var receivers []*net.UDPConn
	if err := command.InNewNamespace(func() error {
		lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}
		address := &netlink.Addr{IPNet: ipNet(netip.PrefixFrom(ipv6, 128)), Flags: unix.IFA_F_NODAD}
		if err := errors.Join(netlink.LinkSetUp(lo), netlink.AddrAdd(lo, address)); err != nil {
			return err
		}
		// The kernel adds the address's local route a moment later.
		for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Millisecond) {
			if routes, err := netlink.RouteGet(ipv6.AsSlice()); err == nil && routes[0].Type == unix.RTN_LOCAL {
				break
			}
		}
		for _, a := range []net.IP{net.IPv4(127, 0, 0, 1), ipv6.AsSlice()} {
			r, err := net.ListenUDP("udp", &net.UDPAddr{IP: a})
			if err != nil {
				return err
			}
			t.Cleanup(func() { r.Close() })
			receivers = append(receivers, r)
		}
		_, _, err := bind.Open(0)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	for round := range 10 {
		for _, r := range receivers {
			to, err := bind.ParseEndpoint(r.LocalAddr().String())
			if err == nil {
				err = errors.Join(bind.Send([][]byte{{1}}, to), r.SetReadDeadline(time.Now().Add(time.Minute)))
			}
			if err == nil {
				_, err = r.Read(make([]byte, 1))
			}
			if err != nil {
				t.Fatalf("packet %d to %s: %v", round, r.LocalAddr(), err)
			}
		}
	}
}
