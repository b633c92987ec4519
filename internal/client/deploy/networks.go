package deploy

import (
	"fmt"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// checkNetworks refuses a network whose name the manager's engine uses, and one that exists more open than the files
// declare it. A network cannot be changed.
func (p *planner) checkNetworks() {
	encrypts := func(o map[string]string) bool { return cluster.AsksForEncryption(&swarm.Driver{Options: o}) }
	for _, n := range p.specs.Networks {
		key := p.stack.KeyOf(p.name, "networks", n.Name)
		refuse := func(setting, quality string) {
			p.refuse(fmt.Errorf("%s: networks.%s.%s: network %s exists, is not %s and cannot be changed; "+
				"give the network a new name, or remove the stack first",
				p.stack.Position("networks", key, setting), key, setting, n.Name, quality))
		}
		switch old, exists := p.network(n.Name); {
		case !exists, p.isLeftToTakeover(old.ID):
		case old.Scope != "swarm":
			p.refuse(fmt.Errorf("network with name %s already exists in the manager's Docker Engine, and is not part of "+
				"the stack; remove it, or use another name in the Compose file", n.Name))
		case n.Internal && !old.Internal:
			refuse("internal", "internal")
		case encrypts(n.Options) && !encrypts(old.Options):
			refuse("driver_opts.encrypted", "encrypted")
		}
	}
}

// network returns the cluster's network of that name, or else the engine's.
func (f *facts) network(name string) (found network.Summary, exists bool) {
	for _, n := range f.networks {
		if n.Name == name && found.Scope != "swarm" {
			found, exists = n, true
		}
	}
	return found, exists
}

// planNetworks adds the networks that the stack does not have yet.
func (p *planner) planNetworks() {
	planned := make(map[string]bool) // two keys may have one name
	for _, n := range p.specs.Networks {
		old, _ := p.network(n.Name)
		isDeployed := old.Labels[compose.LabelStack] == p.name
		lacksIPv6 := n.EnableIPv6 != nil && *n.EnableIPv6 && !old.EnableIPv6
		switch {
		case isDeployed && lacksIPv6:
			key := p.stack.KeyOf(p.name, "networks", n.Name)
			p.refuseKey("network "+n.Name+" exists without this setting and cannot be changed; "+
				"give the network a new name, or remove the stack first", "networks", key, "enable_ipv6")
		case !isDeployed && !planned[n.Name]:
			planned[n.Name] = true
			p.plan.networks = append(p.plan.networks, n)
		}
	}
}
