package bridges

import (
	"cmp"
	"net/netip"
	"strconv"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// On each node, a cluster (overlay) network is a bridge network in Docker Engine, which the data plane connects to the
// other nodes. This file converts between the two descriptions.

const (
	optionBridgeName = "com.docker.network.bridge.name"
	optionMTU        = "com.docker.network.driver.mtu"
	vxlanOverhead    = 50
)

// Predefined returns the name of the engine's own network (host, bridge or none), if n stands for one.
func Predefined(n swarm.Network) (name string, ok bool) {
	if IsLocal(n) {
		return "", false
	}
	driver := n.DriverState.Name
	if n.Spec.DriverConfiguration != nil {
		driver = cmp.Or(n.Spec.DriverConfiguration.Name, driver)
	}
	switch driver {
	case network.NetworkHost, network.NetworkBridge:
		return driver, true
	case "null":
		return network.NetworkNone, true
	}
	return "", false
}

// Bridge returns the bridge network that the engine needs for a network of the cluster. gateway is this node's
// address in the network, with the prefix length. Without a data plane gateway is invalid, and the engine chooses
// bridge and subnet.
func Bridge(n swarm.Network, gateway netip.Prefix) ingress.BridgeNetwork {
	b := ingress.BridgeNetwork{ID: n.ID, Name: n.Spec.Name, MTU: NetworkMTU(n), Internal: n.Spec.Internal}
	if gateway.IsValid() {
		b.Ingress = n.Spec.Ingress
		b.Bridge, b.Subnet, b.Gateway = plan.BridgeName(n.ID), gateway.Masked(), gateway.Addr()
		if !b.Ingress {
			b.Subnet6 = dualstack.Of(&n).V6
		}
	}
	return b
}

// NetworkMTU returns the MTU inside containers: the driver option's value less the overhead of VXLAN, as in Swarm.
func NetworkMTU(n swarm.Network) int {
	for _, options := range []map[string]string{driverOptions(n.Spec.DriverConfiguration), n.DriverState.Options} {
		if mtu, err := strconv.Atoi(options[optionMTU]); err == nil && mtu > vxlanOverhead {
			return mtu - vxlanOverhead
		}
	}
	return plan.DefaultMTU
}

func driverOptions(d *swarm.Driver) map[string]string {
	if d == nil {
		return nil
	}
	return d.Options
}

// networkOptions returns the options with which the engine creates a network.
func networkOptions(b ingress.BridgeNetwork, nodeID, engineVersion string) network.CreateOptions {
	o := network.CreateOptions{
		Driver:   network.NetworkBridge,
		Internal: b.Internal,
		Labels: map[string]string{
			engineclient.LabelNetworkNode: nodeID, engineclient.LabelNetworkID: b.ID, engineclient.LabelNetworkName: b.Name,
		},
		Options: b.DriverOptions(engineVersion),
	}
	if b.Bridge == "" {
		delete(o.Options, optionBridgeName)
		return o
	}
	o.IPAM = &network.IPAM{
		Driver: "default",
		Config: []network.IPAMConfig{{Subnet: b.Subnet.String(), Gateway: b.Gateway.String()}},
	}
	if b.Subnet6.IsValid() {
		gateway := dualstack.Subnets{V4: b.Subnet, V6: b.Subnet6}.To6(b.Gateway)
		o.EnableIPv6 = new(true)
		o.IPAM.Config = append(o.IPAM.Config, network.IPAMConfig{Subnet: b.Subnet6.String(), Gateway: gateway.String()})
	}
	return o
}

// bridgeOf returns the bridge network that an engine's network was created for.
func bridgeOf(n network.Inspect) ingress.BridgeNetwork {
	b := ingress.BridgeNetwork{
		ID:       n.Labels[engineclient.LabelNetworkID],
		Name:     n.Labels[engineclient.LabelNetworkName],
		Bridge:   n.Options[optionBridgeName],
		Internal: n.Internal,
	}
	b.MTU, _ = strconv.Atoi(n.Options[optionMTU])
	for _, c := range n.IPAM.Config {
		switch subnet, _ := netip.ParsePrefix(c.Subnet); {
		case b.Bridge == "":
		case subnet.Addr().Is6():
			b.Subnet6 = subnet
		default:
			b.Subnet = subnet
			b.Gateway, _ = netip.ParseAddr(c.Gateway)
		}
	}
	return b
}

// AddressOf returns the IPv4 address of an attachment. It is invalid if none was allocated.
func AddressOf(a swarm.NetworkAttachment) netip.Addr {
	if len(a.Addresses) == 0 {
		return netip.Addr{}
	}
	p, _ := netip.ParsePrefix(a.Addresses[0])
	return p.Addr()
}
