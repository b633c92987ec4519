package ingress

import (
	"net"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// These scripts have the effect of Tailscale's rules for marks, as of 1.106. It claims the bits 0xff0000, of which the
// mesh uses two. In nftables mode, it clears the other bits whenever it copies a mark.
const (
	tailscaleRouting = `sysctl -qw net.ipv4.conf.all.src_valid_mark=1 net.ipv4.conf.all.rp_filter=2
		for family in -4 -6; do
			ip $family rule add priority 5210 fwmark 0x80000/0xff0000 lookup main
			ip $family rule add priority 5250 fwmark 0x80000/0xff0000 unreachable
			ip $family rule add priority 5270 lookup 52
		done`
	tailscaleNftables = `for family in ip ip6; do nft "table $family tailscale {
			chain restore {
				type filter hook prerouting priority mangle
				ct state established,related ct mark & 0xff0000 != 0 meta mark set ct mark & 0xff0000
			}
			chain save {
				type filter hook output priority mangle
				ct state new meta mark & 0xff0000 != 0 ct mark set meta mark & 0xff0000
			}
		}"; done`
	tailscaleIptables = `for command in iptables ip6tables; do
			$command -w -t mangle -I PREROUTING -m conntrack --ctstate ESTABLISHED,RELATED \
				-m connmark ! --mark 0/0xff0000 -j CONNMARK --restore-mark --mask 0xff0000
			$command -w -t mangle -I OUTPUT -m conntrack --ctstate NEW \
				-m mark ! --mark 0/0xff0000 -j CONNMARK --save-mark --mask 0xff0000
		done`
)

// Of two chains with the same priority, the older one runs last.
func TestPublishedPortsBesideTailscale(t *testing.T) {
	type order struct{ name, before, after string }
	for _, o := range variants(
		order{name: "nftables first", before: tailscaleNftables}, order{name: "nftables last", after: tailscaleNftables},
		order{name: "iptables first", before: tailscaleIptables}, order{name: "iptables last", after: tailscaleIptables},
	) {
		t.Run(o.name, func(t *testing.T) {
			c := newDualCluster(t, 2)
			for _, h := range c.hosts {
				h.run("sh", "-ec", tailscaleRouting+"\n"+o.before)
			}
			c.publish6()
			c.publish6(c.replica6(2).task)
			for _, h := range c.hosts {
				h.run("sh", "-ec", o.after)
			}
			for _, to := range []string{"192.0.2.1:80", "[2001:db8::1]:80"} {
				for _, from := range []*space{c.client, c.hosts[0].space, c.hosts[1].space} {
					if _, _, err := from.get("tcp", to); err != nil {
						t.Fatalf("from %s to %s: %v", from.name, to, err)
					}
				}
			}
			checkTailscaleKeepsItsMark(t, c.hosts[0], "192.0.2.2:80", "[2001:db8::2]:80")
		})
	}
}

// checkTailscaleKeepsItsMark connects to other machines as Tailscale's daemon does. The replies must get its mark.
func checkTailscaleKeepsItsMark(t *testing.T, h *host, addresses ...string) {
	t.Helper()
	h.run("nft", `table inet count {
		chain unmarked { type filter hook input priority 0; tcp sport 80 tcp flags syn meta mark != 0x80000 counter; }
	}`)
	dialer := net.Dialer{Control: func(_, _ string, conn syscall.RawConn) (err error) {
		_ = conn.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, 0x80000) })
		return err
	}}
	for _, to := range addresses {
		h.must(func() error {
			conn, err := dialer.DialContext(t.Context(), "tcp", to)
			if err == nil {
				t.Cleanup(func() { conn.Close() })
			}
			return err
		})
	}
	if rules := h.run("nft", "list", "table", "inet", "count"); !strings.Contains(rules, "packets 0 ") {
		t.Errorf("replies have lost Tailscale's mark:\n%s", rules)
	}
}
