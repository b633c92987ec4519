package specs

import (
	"net/netip"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

func isIPv6(subnet string) bool {
	p, _ := netip.ParsePrefix(subnet)
	return p.Addr().Is6()
}

// validateIPv6 checks that each IPv4 address of an overlay network can have an IPv6 address; see package dualstack.
func validateIPv6(snap *cluster.Snapshot, spec swarm.NetworkSpec) error {
	if !spec.IPv6Enabled {
		return nil
	}
	if spec.DriverConfiguration.Name != DriverOverlay {
		return httpapi.Unimplementedf("network %s: IPv6 is not supported on bridge networks with swarm scope; "+
			"use --driver overlay", spec.Name)
	}
	const least = dualstack.MinMTU + 50 // for VXLAN
	mtu, _ := strconv.Atoi(spec.DriverConfiguration.Options["com.docker.network.driver.mtu"])
	if mtu > 0 && mtu < least {
		return httpapi.InvalidArgumentf("network %s: IPv6 needs an MTU of at least %d: "+
			"raise the option com.docker.network.driver.mtu, or leave it out", spec.Name, least)
	}
	if spec.IPAMOptions == nil {
		return nil
	}
	bits4 := 24
	if c := snap.Cluster(); c != nil && c.SubnetSize != 0 {
		bits4 = int(c.SubnetSize)
	}
	if spec.Ingress {
		bits4 = min(bits4, 16)
	}
	var six netip.Prefix
	for _, cfg := range spec.IPAMOptions.Configs {
		switch subnet, _ := netip.ParsePrefix(cfg.Subnet); {
		case subnet.Addr().Is4():
			bits4 = subnet.Bits()
		case cfg.Range != "":
			return httpapi.Unimplementedf("ipam configuration: range %s: IPv6 ranges are not supported, because "+
				"each IPv6 address is derived from the IPv4 address (10.0.1.5 gets fd00::5); "+
				"leave the range out, or give an IPv4 range", cfg.Range)
		default:
			six = subnet
		}
	}
	switch first := six.Masked().Addr(); {
	case !six.IsValid():
	case !first.IsGlobalUnicast() || first.Is4In6():
		return httpapi.InvalidArgumentf("ipam configuration: subnet %s is reserved; choose one in fd00::/8", six)
	case six.Bits() > 96+bits4:
		return httpapi.InvalidArgumentf("ipam configuration: subnet %s has fewer addresses than the network's IPv4 "+
			"subnet; use a /%d or a larger subnet", six, 96+bits4)
	}
	return nil
}
