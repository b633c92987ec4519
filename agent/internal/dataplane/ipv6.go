package dataplane

import (
	"cmp"
	"slices"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// markIPv6 marks the backends of a service's ports that serve IPv6 clients. A backend is a replica as a target of load
// balancing. Its node reports the ports on which it listens over IPv6 as words such as "8000/tcp". Each port has one
// backend for each replica with a valid address, in the order of the replicas.
func markIPv6(ports []plan.PublishedPort, replicas []protocol.Backend) {
	if !slices.ContainsFunc(replicas, func(b protocol.Backend) bool { return b.IPv6 != "" }) {
		return
	}
	for i := range ports {
		p := &ports[i]
		if len(ports) > 1 {
			p.Backends = slices.Clone(p.Backends) // ports share their lists
		}
		rest, target, word := p.Backends, uint16(0), ""
		for j := 0; j < len(replicas) && len(rest) > 0; j++ {
			if b := &rest[0]; b.TaskID == replicas[j].TaskID {
				if own := cmp.Or(b.Target, p.Target); own != target {
					target, word = own, protocol.IPv6Port(own, p.Protocol.String())
				}
				b.IPv6, rest = replicas[j].IPv6.Has(word), rest[1:]
			}
		}
	}
}
