package synqueue

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

var (
	ports = []byte{0x80, 0, 0, 80}
	ipv4  = []byte{0: 0x45, 12: 192, 0, 2, 1, 10, 0, 0, 2}
)

func queued(ip []byte) []byte {
	return message(0, netlink.Attribute{Type: attrPacketHeader, Data: []byte{0, 0, 0, 7, 8, 0, 0}},
		netlink.Attribute{Type: attrPayload, Data: ip}).Data
}

func TestParsePacket(t *testing.T) {
	ipv6 := func(nextHeader byte) []byte { return []byte{0: 0x60, 6: nextHeader, 23: 1, 39: 2} }
	for name, test := range map[string]struct {
		ip       []byte
		from, to string
	}{
		"IPv4":             {slices.Concat(ipv4, ports), "192.0.2.1:32768", "10.0.0.2:80"},
		"IPv4 options":     {slices.Concat([]byte{0x46}, ipv4[1:], make([]byte, 4), ports), "192.0.2.1:32768", "10.0.0.2:80"},
		"IPv6":             {slices.Concat(ipv6(unix.IPPROTO_TCP), ports), "[::1]:32768", "[::2]:80"},
		"extension header": {ip: slices.Concat(ipv6(unix.IPPROTO_HOPOPTS), ports)},
		"no ports":         {ip: ipv4},
	} {
		want := packet{id: 7}
		if test.from != "" {
			want.source, want.destination = netip.MustParseAddrPort(test.from), netip.MustParseAddrPort(test.to)
		}
		if got, ok := parsePacket(queued(test.ip)); !ok || got != want {
			t.Errorf("%s: got %v (%t), want %v", name, got, ok, want)
		}
	}
}

// Whatever a client sends, its packet needs a verdict.
func FuzzParsePacket(f *testing.F) {
	f.Add(slices.Concat(ipv4, ports))
	f.Fuzz(func(t *testing.T, ip []byte) {
		if p, ok := parsePacket(queued(ip[:min(len(ip), headerBytes)])); !ok || p.id != 7 {
			t.Errorf("got %v (%t), want packet 7", p, ok)
		}
	})
}
