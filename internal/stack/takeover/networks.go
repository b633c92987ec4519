package takeover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api"
)

// ReplacedNetworks returns the networks that a takeover removes: all of the project's, except the kept ones.
func ReplacedNetworks(p api.ComposeProject, kept []string) []api.ComposeNetwork {
	isKept := func(n api.ComposeNetwork) bool { return slices.Contains(kept, n.Name) }
	return slices.DeleteFunc(slices.Clone(p.Networks), isKept)
}

// HasGuests reports whether containers of other projects use one of the networks.
func HasGuests(networks []api.ComposeNetwork) bool {
	return slices.ContainsFunc(networks, func(n api.ComposeNetwork) bool { return len(n.Guests) > 0 })
}

func (d *decider) planNetworks(p api.ComposeProject) {
	d.Steps.KeptNetworks, d.Steps.Subnets = d.ExternalNetworks, d.Subnets
	d.Removed = ReplacedNetworks(p, d.ExternalNetworks)
	for _, n := range d.Removed {
		if len(n.Guests) > 0 {
			d.refuse("network %s is also used by %s; to keep it, give its key under 'networks' the value:\n"+
				"    {name: %[1]s, external: true}", n.Name, strings.Join(n.Guests, ", "))
		}
	}
}

// FreedBridges returns the devices of the removed networks, whose subnets the stack may use.
func (p Plan) FreedBridges() api.FreedBridges {
	freed := api.FreedBridges{NodeID: p.Steps.NodeID}
	for _, n := range p.Removed {
		freed.Devices = append(freed.Devices, cmp.Or(n.Device, fmt.Sprintf("br-%.12s", n.ID)))
	}
	return freed
}
