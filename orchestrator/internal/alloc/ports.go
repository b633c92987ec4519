package alloc

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// These published ports are allocated if the user chose none (swarm-semantics.md, 5.2).
const (
	FirstDynamicPort = 30000
	LastDynamicPort  = 32767
)

// Port is one port of the routing mesh. Each protocol has its own ports, and so has each host address.
type Port struct {
	protocol swarm.PortConfigProtocol
	number   uint32
}

// PortOf returns the published port of a service's port.
func PortOf(c swarm.PortConfig) Port {
	return Port{cmp.Or(c.Protocol, swarm.PortConfigProtocolTCP), c.PublishedPort}
}

// OnMesh reports whether every node publishes the port. Otherwise only the task's node does.
func OnMesh(c swarm.PortConfig) bool {
	return cmp.Or(c.PublishMode, swarm.PortConfigPublishModeIngress) == swarm.PortConfigPublishModeIngress
}

// Ports has the ports of the routing mesh that are in use, with the id of their service.
type Ports map[Port]string

// FirstTaken returns the lowest of the wanted ports that another service has on one of its addresses, and that
// service's id. The id is "" if all are free.
func (ports Ports) FirstTaken(wanted []swarm.PortConfig, self string) (number uint32, other string) {
	if len(wanted) == 0 {
		return 0, ""
	}
	byNumber := map[uint32][]swarm.PortConfig{}
	for _, c := range wanted {
		byNumber[c.PublishedPort] = append(byNumber[c.PublishedPort], c)
	}
	for p, id := range ports {
		held := swarm.PortConfig{Protocol: p.protocol, PublishedPort: p.number}
		for _, c := range byNumber[p.number] {
			first := other == "" || cmp.Or(cmp.Compare(p.number, number), cmp.Compare(id, other)) < 0
			if id != self && first && cluster.PortsOverlap(c, held) {
				number, other = p.number, id
			}
		}
	}
	return number, other
}

// FreeDynamic returns the lowest dynamic port that is free on all host addresses, 0 if there is none.
func (ports Ports) FreeDynamic(transport swarm.PortConfigProtocol) uint32 {
	if i := slices.Index(ports.takenDynamic(transport), false); i >= 0 {
		return FirstDynamicPort + uint32(i)
	}
	return 0
}

// takenDynamic reports for each number from FirstDynamicPort on whether it is used on any host address.
func (ports Ports) takenDynamic(transport swarm.PortConfigProtocol) []bool {
	taken := make([]bool, LastDynamicPort-FirstDynamicPort+1)
	for p := range ports {
		if p.number >= FirstDynamicPort && p.number <= LastDynamicPort &&
			cluster.Transport(swarm.PortConfig{Protocol: p.protocol}) == transport {
			taken[p.number-FirstDynamicPort] = true
		}
	}
	return taken
}
