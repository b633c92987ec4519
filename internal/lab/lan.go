package lab

import "fmt"

// lan is one Ethernet segment: a bridge with all hosts and the machine, which is their default gateway.
type lan struct{ fabric }

const lanMTU = 1500

// STP is off, so a port forwards as soon as it is up.
func (n lan) core() string {
	return fmt.Sprintf(`link add br0 address %s type bridge stp_state 0 mcast_snooping 0
addr add %s/%d dev br0
link set br0 up
`, mac(n.switchIP()), n.switchIP(), n.subnet.Bits())
}

func (n lan) firewall() string { return "" }

func (n lan) machineCable() cable {
	return cable{
		port: machinePort, device: n.uplink, mac: mac(n.machine()), mtu: lanMTU,
		portSetup: "link set " + machinePort + " master br0 up\n",
		deviceSetup: fmt.Sprintf("link set %s up\naddr replace %s/%d dev %[1]s\n", n.uplink, n.machine(), n.subnet.Bits()) +
			ifIPv6("addr replace %s/64 dev %s nodad\n", ipv6Of(n.machine()), n.uplink),
	}
}

func (n lan) hostCables(h hostRecord) []cable {
	setup := fmt.Sprintf("link set eth0 up\naddr replace %s/%d dev eth0\nroute replace default via %s\n",
		h.Addr, n.subnet.Bits(), n.machine())
	setup += ifIPv6("addr replace %s/64 dev eth0 nodad\nroute replace ::/0 via %s\n",
		ipv6Of(h.home()), ipv6Of(n.machine()))
	return []cable{{
		port: h.Name, device: "eth0", mac: mac(h.home()), mtu: lanMTU,
		portSetup: "link set " + h.Name + " master br0 up\n", deviceSetup: setup,
	}}
}

func (n lan) release(from hostRecord) (port, device string) {
	return "", fmt.Sprintf("addr del %s/%d dev eth0\n", from.Addr, n.subnet.Bits())
}
