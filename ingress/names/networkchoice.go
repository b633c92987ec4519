package names

import (
	"cmp"
	"strings"
)

// This file chooses the network on which the DNS server resolves a service's name for a container (a Client) that is on
// several networks. A service's PartialRank is 0 if all its replicas are on the network. Otherwise it is the network's
// position in the service's list, and the lower rank breaks a tie.

// serviceName is a name or an alias of a service on a network, in lower case.
type serviceName struct{ network, name string }

func servicesByName(networks []Network) map[serviceName]*Service {
	services := make(map[serviceName]*Service)
	for _, n := range networks {
		for i, s := range n.Services {
			for name := range s.names() {
				services[serviceName{n.ID, strings.ToLower(name)}] = &n.Services[i]
			}
		}
	}
	return services
}

// chooseNetwork returns the client with the networks on which to look up a name. While an update changes the networks
// of a service, the client's first network may have no replica yet, or none any more. The network with the most
// replicas of the same service is then used.
func (x *index) chooseNetwork(c Client, name string) Client {
	if len(c.Networks) < 2 {
		return c
	}
	chosen := c
	var best *Service
	for i, id := range c.Networks {
		switch s := x.services()[serviceName{id, strings.TrimPrefix(name, "tasks.")}]; {
		case s == nil:
		case best == nil && s.PartialRank == 0:
			return c
		case best == nil:
			best = s
		case s.Name == best.Name && cmp.Or(len(s.Tasks)-len(best.Tasks), best.PartialRank-s.PartialRank) > 0:
			best, chosen.Networks = s, c.Networks[i:i+1]
		}
	}
	return chosen
}
