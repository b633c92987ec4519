package orchestrator

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// allocateVIPs adds one virtual IP for each of the service's networks to ep, ingress first.
func (al *allocator) allocateVIPs(tx *draft, s *service, ep swarm.Endpoint) (swarm.Endpoint, string) {
	var nets []*network
	if usesMesh(ep.Spec.Ports) || cluster.HasDomain(s.obj.Spec.Labels) {
		n := al.networks[al.ingress]
		if n == nil {
			return ep, errNoIngress
		}
		nets = append(nets, n)
	}
	for _, a := range networks(&s.obj.Spec.TaskTemplate, s.obj) {
		if n := al.findNetwork(tx.snap, a.Target); n != nil && !n.local && !slices.Contains(nets, n) {
			nets = append(nets, n)
		}
	}
	for _, n := range nets {
		if !n.allocated() {
			why := cmp.Or(n.unallocated, "it was just created and is still being set up")
			return ep, fmt.Sprintf("network %s is not allocated: %s", n.obj.Spec.Name, why)
		}
		if ep.Spec.Mode == swarm.ResolutionModeDNSRR {
			continue
		}
		addr := ""
		for _, v := range s.obj.Endpoint.VirtualIPs {
			if v.NetworkID == n.obj.ID {
				addr = v.Addr
			}
		}
		if _, _, ours := n.find(addr); !ours {
			if addr = tx.bookAddress(n); addr == "" {
				return ep, statuscode.NoAddress.Text() + " while allocating VIP (the service's virtual IP); network " +
					n.obj.Spec.Name + fullNetwork
			}
		}
		ep.VirtualIPs = append(ep.VirtualIPs, swarm.EndpointVirtualIP{NetworkID: n.obj.ID, Addr: addr})
	}
	return ep, ""
}

// keptVIPs returns the virtual IPs on networks that the spec has left and that tasks of the service are still on.
// Clients reach these tasks by the same address until the last one has ended, and after a rollback.
func (al *allocator) keptVIPs(
	snap *cluster.Snapshot, s *service, want swarm.Endpoint,
) (kept []swarm.EndpointVirtualIP) {
	if want.Spec.Mode == swarm.ResolutionModeDNSRR {
		return nil
	}
	for _, v := range s.obj.Endpoint.VirtualIPs {
		wanted := func(w swarm.EndpointVirtualIP) bool { return w.NetworkID == v.NetworkID }
		if v.NetworkID == al.ingress || al.networks[v.NetworkID] == nil ||
			slices.ContainsFunc(want.VirtualIPs, wanted) {
			continue
		}
		onNetwork := func(a swarm.NetworkAttachment) bool { return a.Network.ID == v.NetworkID }
		for t := range snap.TasksOfService(s.id) {
			if holdsAddresses(t) && slices.ContainsFunc(t.NetworksAttachments, onNetwork) {
				kept = append(kept, v)
				break
			}
		}
	}
	return kept
}
