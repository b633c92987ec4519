package specs

import (
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
)

// This file validates network isolation: the network none, and bridge options that overlay networks cannot enforce.

// driverNone is the engine's driver of the network none. Nodes of every version know that network by it.
const driverNone = "null"

// validateNoNetwork refuses other networks and ports for a service on the network none.
func validateNoNetwork(snap *cluster.Snapshot, spec swarm.ServiceSpec) error {
	nets := spec.TaskTemplate.Networks
	for _, n := range nets {
		if !isNone(snap, n.Target) {
			continue
		}
		if len(nets) > 1 || spec.EndpointSpec != nil && len(spec.EndpointSpec.Ports) > 0 {
			return httpapi.InvalidArgumentf("a service on the network none can have no other network and no " +
				"published port: remove them, or the network none")
		}
	}
	return nil
}

func isNone(snap *cluster.Snapshot, ref string) bool {
	found := snap.Network(ref)
	return ref == network.NetworkNone || found != nil && found.DriverState.Name == driverNone
}

// refuseBridgeOptions refuses an overlay network with an option that would confine the containers of a bridge.
func refuseBridgeOptions(spec swarm.NetworkSpec) error {
	d := spec.DriverConfiguration
	if name, advice := nodenetwork.ConfiningOption(d.Options); name != "" && d.Name == DriverOverlay {
		return httpapi.InvalidArgumentf("network %s: overlay networks do not have the option %s, "+
			"and containers would be less confined than written: %s", spec.Name, name, advice)
	}
	return nil
}
