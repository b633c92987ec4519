// Package labnet changes the network of a lab: its MTUs, filters outside the hosts, delay, loss and bandwidth. The
// changes are made in the lab's router, where no host can see them. Only Drop and Allow also work on the network "lan".
package labnet

import (
	"fmt"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Network is the network of one lab. Its methods end the test if they fail.
type Network struct {
	t   testing.TB
	lab *lab.Lab
	// router is the path of the router's network namespace.
	router string
}

// Of returns the network of a lab.
func Of(t testing.TB, l *lab.Lab) *Network {
	t.Helper()
	found, err := filepath.Glob("/run/netns/mslab-" + l.Name() + "-????????")
	if err != nil || len(found) != 1 {
		t.Fatalf("the network namespace of lab %s: found %q, %v", l.Name(), found, err)
	}
	return &Network{t: t, lab: l, router: found[0]}
}

// run runs a shell script in the router's namespace.
func (n *Network) run(script string) string {
	n.t.Helper()
	out, err := exec.Command("nsenter", "--net="+n.router, "sh", "-ec", script).CombinedOutput()
	if err != nil {
		n.t.Fatalf("in the router of lab %s: %s: %v\n%s", n.lab.Name(), script, err, out)
	}
	return string(out)
}

// SetMTU sets the MTU of a host's interfaces and of the router's ports to it, until the host boots again.
func (n *Network) SetMTU(host string, mtu int) {
	n.t.Helper()
	n.SetPortMTU(host, mtu)
	script := fmt.Sprintf("ip link set eth0 mtu %d; ip link set eth1 mtu %[1]d", mtu)
	if out, err := n.lab.Output(n.t.Context(), host, "sh", "-ec", script); err != nil {
		n.t.Fatalf("set the MTU of %s: %v\n%s", host, err, out)
	}
}

// SetPortMTU sets only the router's side. If it is the larger one, packets that do not fit the host vanish, as on a
// segment.
func (n *Network) SetPortMTU(host string, mtu int) {
	n.t.Helper()
	n.run(fmt.Sprintf("ip link set %s mtu %d; ip link set %[1]s-pub mtu %[2]d", host, mtu))
}

// SetPathMTU makes the router's way to a host's private address narrower than both ends. The router fragments larger
// packets, or reports them with ICMP.
func (n *Network) SetPathMTU(host string, mtu int) {
	n.t.Helper()
	h, err := n.lab.Host(host)
	if err != nil {
		n.t.Fatal(err)
	}
	n.run(fmt.Sprintf("ip route replace %s dev %s mtu %d", h.Addr, host, mtu))
}

// Drop drops the packets between hosts that match an nftables expression, until Allow.
func (n *Network) Drop(match string) {
	n.t.Helper()
	n.filter("inet filter", "prerouting", fmt.Sprintf(`iifname "vm*" fib daddr oifname "vm*" %s drop`, match))
	n.filter("bridge filter", "forward", fmt.Sprintf(`iifname "vm*" oifname "vm*" %s drop`, match))
}

// Allow ends all of Drop.
func (n *Network) Allow() {
	n.t.Helper()
	n.deleteTable("inet filter")
	n.deleteTable("bridge filter")
}

// BlockICMP drops pings and the errors of path MTU discovery, until unblock is called.
func (n *Network) BlockICMP() (unblock func()) {
	n.t.Helper()
	const table = "inet noicmp"
	n.filter(table, "forward", "meta l4proto { icmp, ipv6-icmp } drop")
	n.filter(table, "output", "icmp type destination-unreachable icmp code frag-needed drop")
	n.filter(table, "output", "icmpv6 type packet-too-big drop")
	return func() { n.deleteTable(table) }
}

func (n *Network) filter(table, hook, rule string) {
	n.t.Helper()
	n.run(fmt.Sprintf("nft 'table %s { chain %s { type filter hook %[2]s priority 0; %s; }; }'", table, hook, rule))
}

func (n *Network) deleteTable(table string) {
	n.t.Helper()
	n.run(fmt.Sprintf("nft 'add table %s; delete table %[1]s'", table))
}

// The addresses of the outside machine.
var (
	Outside  = netip.MustParseAddr("203.0.113.2")
	Outside6 = netip.MustParseAddr("2001:db8:200::2")
)

// OutsideMTU is the MTU of the outside machine, the default of a veth pair.
const OutsideMTU = 1500

// Public returns a host's addresses on the public network.
func Public(h lab.Host) (four, six netip.Addr) {
	number := h.Addr.As4()[3]
	return netip.AddrFrom4([4]byte{198, 51, 100, number}), netip.MustParseAddr(fmt.Sprint("2001:db8:100::", number))
}

// StartOutside runs a server on a machine beyond the hosts' default routes, until the test ends. It returns
// the words that run another command there.
func (n *Network) StartOutside(argv ...string) (enter []string) {
	n.t.Helper()
	// The script says when it has its namespace, and then waits for its interface.
	setup := fmt.Sprintf(`echo; read -r _
		ip link set lo up; ip link set eth0 gso_max_segs 1 up
		ip addr add %s/24 dev eth0; ip route add default via %s
		ip addr add %s/64 dev eth0 nodad; ip -6 route add default via %s
		exec "$@" >/dev/null`, Outside, Outside.Prev(), Outside6, Outside6.Prev())
	cmd := exec.Command("unshare", append([]string{"--net", "sh", "-ec", setup, "sh"}, argv...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, err := cmd.StdinPipe()
	n.check(err)
	out, err := cmd.StdoutPipe()
	n.check(err)
	n.check(cmd.Start())
	n.t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	_, err = out.Read(make([]byte, 1))
	n.check(err)
	n.run(strings.Join([]string{
		fmt.Sprint("ip link add outside up type veth peer name eth0 netns ", cmd.Process.Pid),
		fmt.Sprintf("ip addr add %s/24 dev outside; ip addr add %s/64 dev outside nodad", Outside.Prev(), Outside6.Prev()),
	}, "\n"))
	_, err = fmt.Fprintln(in)
	n.check(err)
	return []string{"nsenter", "--net", "--target", fmt.Sprint(cmd.Process.Pid)}
}

func (n *Network) check(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatalf("the network of lab %s: %v", n.lab.Name(), err)
	}
}
