package plan

import (
	"net/netip"
	"slices"
)

// Incremental (incremental.go) updates a node's desired kernel state by planning only what has changed. This file finds
// the other nodes (peers) that have changed, and checks that they can be planned apart from the rest. A node's Underlay
// is its machine's address, and its Gateways are its addresses on overlay networks.

// changedPeers returns the ids of the peers that were added, changed or removed. It returns more than these if the
// lists are not sorted by id. Addresses on other networks than the given ones do not matter.
func changedPeers(old, now []Node, networks []Network) map[string]bool {
	ids := map[string]bool{}
	for len(old) > 0 || len(now) > 0 {
		switch {
		case len(old) > 0 && len(now) > 0 && old[0].ID == now[0].ID:
			same := sameNode(old[0], now[0])
			for i := 0; same && i < len(networks); i++ {
				same = old[0].Gateways[networks[i].ID] == now[0].Gateways[networks[i].ID]
			}
			if !same {
				ids[old[0].ID] = true
			}
			old, now = old[1:], now[1:]
		case len(now) == 0 || len(old) > 0 && old[0].ID < now[0].ID:
			ids[old[0].ID], old = true, old[1:]
		default:
			ids[now[0].ID], now = true, now[1:]
		}
	}
	return ids
}

// independent reports whether the changed peers share no address with other peers, before or after the change. If they
// do, their entries in a plan depend on each other. old has the changed peers before the change.
func independent(changed map[string]bool, old []Node, in Input) bool {
	ingress := slices.DeleteFunc(slices.Clone(in.Networks), func(n Network) bool { return !n.Ingress })
	addresses := func(p *Node, list []netip.Addr) []netip.Addr {
		list = append(list, p.Underlay, p.TunnelAddr, p.public())
		for i := range ingress {
			list = append(list, p.Gateways[ingress[i].ID])
		}
		return list
	}
	var used addressSet
	owners := map[netip.Addr]string{}
	for _, p := range slices.Concat(old, peersWith(in.Peers, changed)) {
		for _, a := range addresses(&p, nil) {
			if used.has(a) && owners[a] != p.ID {
				return false
			}
			if a.IsValid() {
				used.add(a)
				owners[a] = p.ID
			}
		}
	}
	var list []netip.Addr
	for i := range in.Peers {
		if list = addresses(&in.Peers[i], list[:0]); slices.ContainsFunc(list, used.has) && !changed[in.Peers[i].ID] {
			return false
		}
	}
	return true
}

// addExamples adds one more peer to ids for each way by which peers are reached. A plan of these peers has the rules,
// devices and settings that peers share, also without the changed ones.
func addExamples(ids map[string]bool, peers []Node) {
	seen := map[[2]bool]bool{}
	for i := range peers {
		p := &peers[i]
		if way := [2]bool{p.TunnelOnly, p.Sealed}; !seen[way] && !ids[p.ID] {
			seen[way], ids[p.ID] = true, true
		}
	}
}

// peersWith returns the peers with the given ids.
func peersWith(all []Node, ids map[string]bool) (some []Node) {
	for i := range all {
		if ids[all[i].ID] {
			some = append(some, all[i])
		}
	}
	return some
}

// copyPeers returns a copy of now that shares nothing with it. It takes the unchanged peers from old, and may
// overwrite old.
func copyPeers(old, now []Node, changed map[string]bool) []Node {
	if slices.EqualFunc(old, now, func(a, b Node) bool { return a.ID == b.ID }) {
		for i := range now {
			if changed[now[i].ID] {
				old[i] = cloneNode(now[i])
			}
		}
		return old
	}
	out := make([]Node, len(now))
	for i := range now {
		if changed[now[i].ID] {
			out[i] = cloneNode(now[i])
			continue
		}
		for old[0].ID != now[i].ID { // changedPeers has found the unchanged peers in the same order
			old = old[1:]
		}
		out[i], old = old[0], old[1:]
	}
	return out
}

// sharedByPeers returns the part of a State that belongs to no single peer, port or virtual IP. The addresses of
// VXLAN devices follow from the overlays.
func sharedByPeers(s State) State {
	s.Rules = slices.DeleteFunc(slices.Clone(s.Rules), func(r Rule) bool { return r.Priority == rulesPeers })
	s.Forwards, s.Neighbors, s.Routes, s.Addresses, s.Backends = nil, nil, nil, nil, nil
	s.Table.Peers, s.Table.Loops, s.Table.Ports, s.Table.Virtuals, s.Table.Members = nil, nil, nil, nil, nil
	return s
}
