package orchestrator

import (
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
)

// mtuOption is Docker's option for the MTU that VXLAN over IPv4 may use. Containers get 50 bytes less.
const mtuOption = "com.docker.network.driver.mtu"

// chooseEncryption decides whether a new network is encrypted. Unless the user chose an MTU, it leaves room in an
// Ethernet frame for WireGuard or IPv6. A container's MTU cannot change, so the nodes deal with narrower paths.
func (p *Planner) chooseEncryption(n *cluster.Network) {
	options, mtu := n.DriverState.Options, ""
	if p.encryptAll || cluster.AsksForEncryption(n.Spec.DriverConfiguration) {
		if !n.Encrypted() {
			options[cluster.OptionEncrypted] = "true"
		}
		n.VNI, mtu = n.VNI|cluster.VNIEncrypted, "1400"
	} else if p.hasIPv6Node() {
		mtu = "1480"
	}
	if mtu != "" && options[mtuOption] == "" {
		options[mtuOption] = mtu
	}
}

func (p *Planner) hasIPv6Node() bool {
	for _, n := range p.nodes {
		if n.obj != nil && strings.Contains(n.obj.DataAddr, ":") {
			return true
		}
	}
	return false
}
