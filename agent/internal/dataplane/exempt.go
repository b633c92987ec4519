package dataplane

import (
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// exempt returns the direct connections that pass on the ingress network: those between tasks that share another
// network, and so reach each other anyway. They must pass, because the engine may resolve the host name of a container
// on the same node to its address on the ingress network.
func exempt(tasks []*cluster.Task) (pairs []plan.Loop) {
	addrs := make([]netip.Addr, len(tasks))
	for i, t := range tasks {
		addrs[i] = ingressAddr(t)
	}
	for i, to := range tasks {
		if !addrs[i].IsValid() {
			continue
		}
		shared := func(a swarm.NetworkAttachment) bool {
			return !a.Network.Spec.Ingress && slices.ContainsFunc(to.NetworksAttachments,
				func(b swarm.NetworkAttachment) bool { return a.Network.ID == b.Network.ID })
		}
		for j, from := range tasks {
			if addrs[j].IsValid() && addrs[j] != addrs[i] && slices.ContainsFunc(from.NetworksAttachments, shared) {
				pairs = append(pairs, plan.Loop{Src: addrs[j], Dst: addrs[i]})
			}
		}
	}
	return pairs
}

// ingressAddr returns a task's IPv4 address on the ingress network, or an invalid address.
func ingressAddr(t *cluster.Task) netip.Addr {
	for _, a := range t.NetworksAttachments {
		for _, text := range a.Addresses {
			if p, _ := netip.ParsePrefix(text); a.Network.Spec.Ingress && p.Addr().Is4() {
				return p.Addr()
			}
		}
	}
	return netip.Addr{}
}

// updateExempt recomputes the exempt connections from the node's tasks, and reports whether they have changed.
func (s *Syncer) updateExempt() (changed bool) {
	if s.cfg.Tasks == nil {
		return false
	}
	pairs := exempt(s.cfg.Tasks())
	s.mu.Lock()
	defer s.mu.Unlock()
	changed, s.exempt = !slices.Equal(pairs, s.exempt), pairs
	return changed
}
