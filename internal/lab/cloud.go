package lab

import (
	"fmt"
	"net/netip"
)

// cloud imitates the network of rented machines. There is no shared segment: each interface has a single address, and
// sends everything to a gateway, which drops packets with another source. A host has a private interface, eth0, and a
// public one, eth1, with the default route. The machine is on the private network, and the public one leads nowhere
// outside the lab.
type cloud struct{ fabric }

// cloudMTU is the default of Google Cloud.
const cloudMTU = 1460

// publicSuffix follows the host's name in the name of its public port.
const publicSuffix = "-pub"

// The public addresses are reserved for documentation, and are the same in all labs.
var (
	publicSubnet  = netip.MustParsePrefix("198.51.100.0/24")
	publicSubnet6 = netip.MustParsePrefix("2001:db8:100::/64")
	gateway6      = netip.MustParseAddr("fe80::1")
)

// Packets to a host that is off vanish, where a segment would report that ARP has failed.
func (n cloud) core() string {
	script := fmt.Sprintf("addr add %s/32 dev lo\nroute add blackhole %s\nroute add blackhole %s\n",
		n.switchIP(), n.subnet, publicSubnet)
	return script + ifIPv6("addr add %s/128 dev lo\nroute add blackhole %s\nroute add blackhole %s\n",
		ipv6Of(n.switchIP()), n.subnet6(), publicSubnet6)
}

func (n cloud) subnet6() netip.Prefix { return netip.PrefixFrom(ipv6Of(n.machine()), 64).Masked() }

func (n cloud) firewall() string {
	return `table inet provider {
	chain sources {
		type filter hook prerouting priority 0;
		iifname "vm*" fib saddr . iif oif missing counter drop
	}
}
`
}

func (n cloud) machineCable() cable {
	return n.private(cable{port: machinePort, device: n.uplink, mac: mac(n.machine())}, n.machine(), ipv6Of(n.machine()))
}

func (n cloud) hostCables(h hostRecord) []cable {
	private := n.private(cable{port: h.Name, device: "eth0", mac: mac(h.home())}, h.Addr, ipv6Of(h.home()))
	number := int(h.home().As4()[3])
	addr := nth(publicSubnet, number)
	addr6 := netip.MustParseAddr(fmt.Sprintf("%s%d", publicSubnet6.Addr(), number))
	public := cable{port: h.Name + publicSuffix, device: "eth1", mac: mac(addr), mtu: cloudMTU}
	public.start()
	public.route(addr, nth(publicSubnet, 1), netip.PrefixFrom(netip.IPv4Unspecified(), 0))
	public.route(addr6, gateway6, netip.PrefixFrom(netip.IPv6Unspecified(), 0))
	return []cable{private, public}
}

func (n cloud) private(c cable, addr, addr6 netip.Addr) cable {
	c.mtu = cloudMTU
	c.start()
	c.route(addr, n.switchIP(), n.subnet)
	c.route(addr6, gateway6, n.subnet6())
	return c
}

// start switches both ends on. A veth pair would pass the large packets of segmentation offload whole, whatever the
// MTU, so the device segments them as a network card does.
func (c *cable) start() {
	c.portSetup += "link set " + c.port + " up\n"
	c.deviceSetup += "link set " + c.device + " gso_max_segs 1 up\n"
}

// route gives the device an address and a route to dst through the gateway, which is the port.
func (c *cable) route(addr, gateway netip.Addr, dst netip.Prefix) {
	if addr.Is6() {
		c.portSetup += ifIPv6("addr replace %s/64 dev %s nodad\nroute replace %s/128 dev %[2]s\n", gateway, c.port, addr)
		c.deviceSetup += ifIPv6("addr replace %s/128 dev %s nodad\nroute replace %s via %s dev %[2]s\n",
			addr, c.device, dst, gateway)
		return
	}
	c.portSetup += fmt.Sprintf("addr replace %s/32 dev %s\nroute replace %s/32 dev %[2]s\n", gateway, c.port, addr)
	c.deviceSetup += fmt.Sprintf("addr replace %s/32 dev %s\nroute replace %s/32 dev %[2]s\n", addr, c.device, gateway)
	c.deviceSetup += fmt.Sprintf("route replace %s via %s dev %s\n", dst, gateway, c.device)
}

func (n cloud) release(from hostRecord) (port, device string) {
	return fmt.Sprintf("route flush exact %s/32\n", from.Addr), fmt.Sprintf("addr del %s/32 dev eth0\n", from.Addr)
}
