package dispatcher

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// The functions in this file derive the ports, IP addresses and DNS names of services and tasks, which nodes need for
// the routing mesh and for service discovery.

// ingressPorts returns the ports that are published through the routing mesh.
func ingressPorts(ports []swarm.PortConfig) []swarm.PortConfig {
	var out []swarm.PortConfig
	for _, p := range ports {
		if p.PublishMode != swarm.PortConfigPublishModeHost && p.PublishedPort != 0 {
			out = append(out, p)
		}
	}
	return out
}

// specNetworks returns the networks in the spec of a service.
func specNetworks(s *cluster.Service) []swarm.NetworkAttachmentConfig {
	if attached := s.Spec.TaskTemplate.Networks; len(attached) > 0 {
		return attached
	}
	return s.Spec.Networks //lint:ignore SA1019 old clients still send this field, and it has to work
}

// serviceEndpoints returns the ports, overlay networks and aliases that the spec of a service asks for.
func serviceEndpoints(snap *cluster.Snapshot, s *cluster.Service) protocol.Endpoints {
	e := protocol.Endpoints{Ports: ingressPorts(s.Endpoint.Ports)}
	for _, a := range specNetworks(s) {
		n := snap.Network(a.Target)
		if n == nil {
			n = snap.NetworkNamed(a.Target)
		}
		if n == nil || n.VNI == 0 || n.Spec.Ingress {
			continue // a network of the node, such as host, or a network that is not allocated yet
		}
		e.Networks = append(e.Networks, protocol.MeshNetwork{NetworkID: n.ID, Aliases: a.Aliases})
	}
	e.Networks = withAlias(e.Networks, sharedHostname(s.Spec.TaskTemplate))
	return e
}

// taskEndpoints returns the ports, overlay networks and aliases that a task of service s was started with.
func taskEndpoints(t *cluster.Task, s *cluster.Service) protocol.Endpoints {
	// A task without an endpoint has no ingress address, so the ports of its service do not lead to it.
	e := protocol.Endpoints{Ports: ingressPorts(cmp.Or(t.Endpoint, &s.Endpoint).Ports)}
	configs := t.Spec.Networks
	if len(configs) == 0 {
		configs = specNetworks(s)
	}
	for _, a := range t.NetworksAttachments {
		if a.Network.Spec.Ingress || len(a.Addresses) == 0 {
			continue
		}
		n := protocol.MeshNetwork{NetworkID: a.Network.ID}
		for _, c := range configs {
			if c.Target == a.Network.ID || c.Target == a.Network.Spec.Name {
				n.Aliases = c.Aliases
			}
		}
		e.Networks = append(e.Networks, n)
	}
	e.Networks = withAlias(e.Networks, sharedHostname(t.Spec))
	return e
}

// sharedHostname returns the host name that all tasks of a spec have, or "". It counts as an alias, so that it leads to
// the virtual IP, which outlasts the tasks. Only a task's node can expand a template.
func sharedHostname(spec swarm.TaskSpec) string {
	if c := spec.ContainerSpec; c != nil && !strings.Contains(c.Hostname, "{{") {
		return c.Hostname
	}
	return ""
}

// virtualIP returns the virtual IP of a service on a network, or "" if it has none.
func virtualIP(s *cluster.Service, networkID string) string {
	for _, v := range s.Endpoint.VirtualIPs {
		if v.NetworkID == networkID {
			return addressOf(v.Addr)
		}
	}
	return ""
}

// attachedContainer returns the routing table entry of a standalone container, or nil if it has none. Its DNS names
// resolve like those of a service with one replica and no virtual IP. No traffic is balanced to the container, because
// it may exit at any time and is not replaced.
func attachedContainer(t *cluster.Task) *protocol.MeshService {
	if t == nil || !t.Attachment() || t.Status.State != swarm.TaskStateRunning || !t.Wanted() {
		return nil
	}
	b := protocol.Backend{TaskID: t.ID, NodeID: t.NodeID}
	_, b.IPv6 = protocol.CutIPv6(t.Status.Message)
	_, b.Networks = taskAddresses(t)
	s := &protocol.MeshService{ServiceID: t.ID, Backends: []protocol.Backend{b}}
	for _, to := range t.Spec.Networks {
		if len(to.Aliases) > 0 {
			s.Name = to.Aliases[0]
			s.Networks = append(s.Networks, protocol.MeshNetwork{NetworkID: to.Target, Aliases: to.Aliases[1:]})
			s.Backends[0].Names = to.Aliases[:1] // the name that a reverse lookup returns
		}
	}
	if len(s.Networks) == 0 {
		return nil
	}
	return s
}

// taskAddresses returns the task's address on the ingress network, and its addresses on other overlay networks.
func taskAddresses(t *cluster.Task) (ingress string, others []protocol.BackendAddr) {
	for _, a := range t.NetworksAttachments {
		if len(a.Addresses) == 0 {
			continue
		}
		addr := addressOf(a.Addresses[0])
		switch {
		case addr == "":
		case a.Network.Spec.Ingress:
			ingress = addr
		default:
			others = append(others, protocol.BackendAddr{NetworkID: a.Network.ID, Addr: addr})
		}
	}
	return ingress, others
}

// hasMeshAddress reports whether other nodes may send traffic to the task while it runs.
func hasMeshAddress(t *cluster.Task) bool {
	ingress, others := taskAddresses(t)
	return ingress != "" || len(others) > 0
}

// addressOf returns the address part of a CIDR, or "" if the text is not a CIDR.
func addressOf(cidr string) string {
	p, err := netip.ParsePrefix(cidr)
	if err != nil {
		return ""
	}
	return p.Addr().String()
}

// taskNames returns the DNS names of a task: its container's name, short id and inherited host name.
func taskNames(t *cluster.Task) []string {
	names := []string{t.FullName(), replicadata.ShortID(t), replicadata.Hostname(t)}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}
