package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// The lab's "switch" is a network namespace with a Linux bridge (lan.go) or a router (cloud.go). A "cable" is the veth
// pair that connects a host, or the machine, to one of its ports.

// The values of Options.Network.
const (
	networkLAN   = "lan"
	networkCloud = "cloud"
)

// machinePort is the switch's end of the machine's cable. The ports of hosts are named after them.
const machinePort = "machine"

// registryPort is where the lab's registry listens, on the switch's address.
const registryPort = 5000

// fabric is the lab's network: the names and addresses of its parts, all of which follow from directory and subnet.
type fabric struct {
	subnet  netip.Prefix
	network string
	// netnsName is the network namespace the switch is in; uplink is the machine's own port into it.
	netnsName, uplink string
}

func (l *Lab) fabric() fabric {
	f := newFabric(l.dir, l.subnet)
	f.network = l.opts.Network
	return f
}

func newFabric(dir string, subnet netip.Prefix) fabric {
	id := labID(dir)
	return fabric{subnet: subnet, netnsName: "mslab-" + filepath.Base(dir) + "-" + id, uplink: "msl-" + id}
}

// The addresses in a lab's subnet.
func (f fabric) machine() netip.Addr            { return nth(f.subnet, 1) }
func (f fabric) switchIP() netip.Addr           { return nth(f.subnet, 2) }
func hostAddr(s netip.Prefix, n int) netip.Addr { return nth(s, 10+n) }

func (f fabric) registry() string {
	return netip.AddrPortFrom(f.switchIP(), registryPort).String()
}

// nth returns the n-th address of a /24.
func nth(p netip.Prefix, n int) netip.Addr {
	a := p.Masked().Addr().As4()
	a[3] = byte(n)
	return netip.AddrFrom4(a)
}

// mac returns a hardware address that follows from the IP address, so that a host keeps it over boots.
// The second bit says "locally administered".
func mac(addr netip.Addr) string {
	a := addr.As4()
	return net.HardwareAddr{0x02, 0x6c, a[0], a[1], a[2], a[3]}.String()
}

func hostName(n int) string { return "vm" + strconv.Itoa(n) }

// topology is what differs between the lab's networks. Its methods return scripts for `ip -batch`.
type topology interface {
	// core sets up the switch's namespace. firewall is the nftables script for it.
	core() string
	firewall() string
	// machineCable connects the machine, and hostCables a host.
	machineCable() cable
	hostCables(h hostRecord) []cable
	// release takes a host's address from the switch and from the host.
	release(from hostRecord) (port, device string)
}

// cable is a veth pair between a port of the switch and an interface of a host or of the machine.
type cable struct {
	port, device, mac string
	mtu               int
	// portSetup and deviceSetup configure the two ends. Both can be repeated.
	portSetup, deviceSetup string
}

func (f fabric) topology() topology {
	if f.network == networkCloud {
		return cloud{f}
	}
	return lan{f}
}

// create builds the switch and plugs the machine into it.
func (f fabric) create(ctx context.Context) error {
	if _, err := run(ctx, "", "ip", "netns", "add", f.netnsName); err != nil {
		return fmt.Errorf("create the namespace of the switch: %w", err)
	}
	t := f.topology()
	if err := f.configure(ctx, "link set lo up\n"+t.core()); err != nil {
		return withHint(fmt.Errorf("configure the switch: %w", err), hintModules)
	}
	if err := f.tune(ctx); err != nil {
		return err
	}
	if rules := t.firewall(); rules != "" {
		if _, err := f.inSwitch(ctx, rules, "nft", "-f", "-"); err != nil {
			return withHint(fmt.Errorf("configure the firewall of the switch: %w", err), hintModules)
		}
	}
	c := t.machineCable()
	if err := f.configure(ctx, c.add(os.Getpid())+c.portSetup); err != nil {
		return withHint(fmt.Errorf("connect this machine to the switch: %w", err), hintModules)
	}
	if _, err := run(ctx, c.deviceSetup, "ip", "-batch", "-"); err != nil {
		return withHint(fmt.Errorf("give this machine an address in the lab's network: %w", err),
			fmt.Sprintf("Check with 'ip address' that nothing else uses %s, then try again.", f.subnet))
	}
	return nil
}

// add returns the script that creates the cable, with its device in the network namespace of a process.
func (c cable) add(pid int) string {
	return fmt.Sprintf("link add %s mtu %d type veth peer name %s mtu %[2]d address %[4]s netns %[5]d\n",
		c.port, c.mtu, c.device, c.mac, pid)
}

// configure runs a script for `ip -batch` in the switch's namespace.
func (f fabric) configure(ctx context.Context, script string) error {
	_, err := run(ctx, script, "ip", "-n", f.netnsName, "-batch", "-")
	return err
}

// inSwitch runs a program in the switch's namespace.
func (f fabric) inSwitch(ctx context.Context, input string, argv ...string) (string, error) {
	return run(ctx, input, "nsenter", append([]string{"--net=/run/netns/" + f.netnsName}, argv...)...)
}

// configureHost runs a script for `ip -batch` in the network namespace of a host.
func configureHost(ctx context.Context, h hostRecord, script string) error {
	_, err := run(ctx, script, "nsenter", "-t", strconv.Itoa(h.Init.PID), "-n", "ip", "-batch", "-")
	return err
}

// tune changes kernel defaults that disturb a switch. Where br_netfilter is in the kernel, iptables would look
// into frames that cross it; the module is loaded first, because loading it later would switch that on again. And
// refusals ("nobody listens here") are to be sent each time, not once a second.
func (f fabric) tune(ctx context.Context) error {
	if _, err := os.Stat("/proc/sys/net/bridge"); err != nil {
		// Without the module there is nothing to switch off, and the engines say so if they miss it.
		_, _ = run(ctx, "", "modprobe", "-q", "br_netfilter")
	}
	script := `for f in /proc/sys/net/bridge/bridge-nf-call-*; do if [ -e "$f" ]; then echo 0 >"$f"; fi; done
echo 0 >/proc/sys/net/ipv4/icmp_ratelimit
`
	if f.network == networkCloud {
		script += "echo 1 >/proc/sys/net/ipv4/ip_forward\n" + ifIPv6("echo 1 >/proc/sys/net/ipv6/conf/all/forwarding\n")
	}
	if _, err := f.inSwitch(ctx, script, "sh"); err != nil {
		return fmt.Errorf("configure the switch: %w", err)
	}
	return nil
}

// check reports whether the switch is there. It goes when the machine is switched off, and only then.
func (f fabric) check() error {
	if _, err := os.Stat(filepath.Join("/run/netns", f.netnsName)); err != nil {
		return errors.New("this machine was restarted and the lab's network is gone")
	}
	return nil
}

// plug connects a host that has booted with the switch, and configures its interfaces.
func (f fabric) plug(ctx context.Context, h hostRecord) error {
	ports, devices := "", "link set lo up\n"
	for _, c := range f.topology().hostCables(h) {
		ports += c.add(h.Init.PID) + c.portSetup
		devices += c.deviceSetup
	}
	if err := f.configure(ctx, ports); err != nil {
		return fmt.Errorf("plug %s into the switch: %w", h.Name, err)
	}
	if err := configureHost(ctx, h, devices); err != nil {
		return fmt.Errorf("configure the network of %s: %w", h.Name, err)
	}
	return nil
}

// unplug removes a host's cables, both ends at once. No cable is no error.
func (f fabric) unplug(ctx context.Context, h hostRecord) error {
	for _, c := range f.topology().hostCables(h) {
		if f.missing(ctx, c.port) {
			continue
		}
		if err := f.configure(ctx, "link del "+c.port+"\n"); err != nil && !f.missing(ctx, c.port) {
			return fmt.Errorf("cannot disconnect %s from the lab's network: %w", h.Name, err)
		}
	}
	return nil
}

func (f fabric) missing(ctx context.Context, port string) bool {
	_, err := run(ctx, "", "ip", "-n", f.netnsName, "link", "show", "dev", port)
	return err != nil && ctx.Err() == nil
}

// link switches a host's ports on or off. The state is "up" or "down".
func (f fabric) link(ctx context.Context, h hostRecord, state string) error {
	script := ""
	for _, c := range f.topology().hostCables(h) {
		if state == "up" {
			script += c.portSetup // a port that was down has lost its routes
		} else {
			script += "link set " + c.port + " down\n"
		}
	}
	if err := f.configure(ctx, script); err != nil {
		return fmt.Errorf("cannot set the network link of host %s %s: %w", h.Name, state, err)
	}
	return nil
}

// remove takes the switch away, and with it every cable. What is not there is no error.
func (f fabric) remove(ctx context.Context) error {
	var errs []error
	if _, err := net.InterfaceByName(f.uplink); err == nil {
		_, err := run(ctx, "", "ip", "link", "del", f.uplink)
		errs = append(errs, err)
	}
	if _, err := os.Lstat(filepath.Join("/run/netns", f.netnsName)); err == nil {
		_, err := run(ctx, "", "ip", "netns", "del", f.netnsName)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// freeSubnet finds a /24 that no interface, route or other lab on this machine uses. 10.213.0.0/16 is far from
// where Swarm's address pools start (10.0.0.0) and from Docker's own (172.17.0.0 and 192.168.0.0 up).
func freeSubnet(ctx context.Context, taken []netip.Prefix) (netip.Prefix, error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return netip.Prefix{}, withHint(fmt.Errorf("list the addresses of this machine: %w", err), hintNetlink)
	}
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			taken = append(taken, p)
		}
	}
	routes, err := run(ctx, "", "ip", "-4", "route", "show", "table", "all")
	if err != nil {
		return netip.Prefix{}, withHint(fmt.Errorf("list the routes of this machine: %w", err), hintNetlink)
	}
	for line := range strings.Lines(routes) {
		for _, word := range strings.Fields(line) {
			// A default route overlaps every subnet, but is no conflict.
			if p, err := netip.ParsePrefix(word); err == nil && p.Bits() > 0 {
				taken = append(taken, p)
			}
		}
	}
	for k := range 256 {
		p := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 213, byte(k), 0}), 24)
		if !overlapsAny(p, taken) {
			return p, nil
		}
	}
	return netip.Prefix{}, errors.New("no free network left in 10.213.0.0/16; `miniswarm lab ls` shows the labs, " +
		"`ip route` shows what else uses this range")
}

func overlapsAny(p netip.Prefix, others []netip.Prefix) bool {
	return slices.ContainsFunc(others, p.Overlaps)
}
