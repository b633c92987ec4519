package docker

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// interfaceNameOption names the interface of an endpoint.
const interfaceNameOption = "com.docker.network.endpoint.ifname"

// orderInterfaces makes the first of a task's own networks eth0, with the default route, and puts ingress last.
// Programs advertise the address of eth0, and VPN servers masquerade what leaves through it. The priority also makes
// the engine's resolver prefer a local peer's own address. c.Networks is in the order of the attachments.
//
// Engines before 28 ignore names and priorities. They order both by the names of the networks.
func orderInterfaces(c *engineclient.Container, attachments []swarm.NetworkAttachment) {
	ingress := slices.IndexFunc(attachments, isIngress)
	if ingress < 0 {
		return
	}
	var order []int
	for i, a := range attachments {
		c.Networks[i].Endpoint.GwPriority = gatewayPriority(a, attachments[ingress])
		if i != ingress {
			order = append(order, i)
		}
	}
	named := func(to engineclient.Connection) bool { return to.Endpoint.DriverOpts[interfaceNameOption] != "" }
	if len(order) == 0 || slices.ContainsFunc(c.Networks, named) {
		return
	}
	slices.SortStableFunc(order, func(i, j int) int {
		return cmp.Compare(c.Networks[j].Endpoint.GwPriority, c.Networks[i].Endpoint.GwPriority)
	})
	if first := &c.Networks[order[0]].Endpoint; first.GwPriority == priorityOverlay {
		first.GwPriority = priorityFirst
	}
	// All get a name, because the engine numbers the others in random order, and may take eth0.
	for number, i := range append(order, ingress) {
		endpoint := &c.Networks[i].Endpoint
		if endpoint.DriverOpts == nil {
			endpoint.DriverOpts = map[string]string{}
		}
		endpoint.DriverOpts[interfaceNameOption] = "eth" + strconv.Itoa(number)
	}
}

// Priorities for the default route, which also carries the replies to the clients of published ports.
const (
	priorityNoReplies = iota
	priorityIngress
	priorityInternal // it has no gateway, so this counts only for the resolver
	priorityOverlay
	priorityFirst
)

func gatewayPriority(a, ingress swarm.NetworkAttachment) int {
	switch {
	case isIngress(a):
		return priorityIngress
	case bridges.IsLocal(a.Network):
		return priorityNoReplies
	case bridges.NetworkMTU(a.Network) > bridges.NetworkMTU(ingress.Network):
		return priorityNoReplies // the container would ask its clients for segments that do not fit through ingress
	case a.Network.Spec.Internal:
		return priorityInternal
	}
	return priorityOverlay
}
