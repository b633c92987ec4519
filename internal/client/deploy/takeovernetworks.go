package deploy

import (
	"cmp"

	"github.com/docker/docker/api/types/network"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
)

// This file has what a takeover needs to know of the stack's networks.

func (f *facts) configuredSubnets() (subnets []string) {
	for _, n := range f.specs.Networks {
		for _, c := range cmp.Or(n.IPAM, &network.IPAM{}).Config {
			subnets = append(subnets, c.Subnet)
		}
	}
	return subnets
}

func (f *facts) externalNetworkNames() (names []string) {
	for _, o := range f.externalObjects() {
		if o.kind == "network" {
			names = append(names, compose.EngineName(f.stack, o.name))
		}
	}
	return names
}

func (f *facts) freedBridges() api.FreedBridges {
	return takeover.Decide(f.takeoverFacts()).FreedBridges()
}
