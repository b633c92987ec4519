package plan

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
)

// This file is an optimization for large clusters: it updates a node's desired kernel state (State) without rebuilding
// all of it. Backends are replicas, and peers are other nodes. A slot is an index in a port's list of backends.

// Incremental computes the same States as [Build], apart from the order of slots. If only some backends and peers have
// changed since the last call, it builds a plan of these alone, before and after, and applies the difference to the
// last State. The zero value is ready to use.
type Incremental struct {
	last  Input // shares nothing with the caller
	built State // from last
	valid bool  // last was built without errors

	builds  uint64       // counts the calls of Build
	patched *changedPart // of the last Build; nil if it has built everything
	six     lastIPv6
}

// changedPart has the changed peers and backends before and after a change, and their plans.
type changedPart struct {
	from, to      Input
	before, after State
}

// Build is like the function Build. The caller must not modify the result.
func (c *Incremental) Build(in Input, prev *State) (State, error) {
	c.builds, c.patched = c.builds+1, nil
	if prev != nil && c.valid && sameServices(c.last, in) {
		if next, ok := c.patch(in, c.built); ok {
			c.built = next
			return next, nil
		}
	}
	next, err := Build(in, prev)
	c.last, c.built, c.valid = cloneInput(in), next, err == nil
	return next, err
}

func (c *Incremental) patch(in Input, s State) (_ State, ok bool) {
	peers := changedPeers(c.last.Peers, in.Peers, in.Networks)
	if len(peers) > 0 && (2*len(peers) > len(in.Peers) || !independent(peers, peersWith(c.last.Peers, peers), in)) {
		return s, false
	}
	var changed changedBackends
	old, now := backendLists(c.last), backendLists(in)
	var lists []int // that differ
	for i := range old {
		if changed.compare(*old[i], *now[i]) {
			lists = append(lists, i)
		}
		changed.addOn(peers, *now[i])
	}
	from, to := changed.only(c.last), changed.only(in)
	if balancesBySource(from) || balancesBySource(to) {
		return s, false // such slots depend on all backends
	}
	needed := maps.Clone(peers)
	for _, list := range slices.Concat(backendLists(from), backendLists(to)) {
		for _, b := range *list {
			needed[b.NodeID] = true
		}
	}
	if len(peers) > 0 {
		addExamples(needed, in.Peers)
	}
	from.Peers, to.Peers = peersWith(c.last.Peers, needed), peersWith(in.Peers, needed)
	before, errBefore := Build(from, nil)
	after, errAfter := Build(to, nil)
	if errBefore != nil || errAfter != nil {
		return s, false
	}
	if len(peers) > 0 {
		if !reflect.DeepEqual(sharedByPeers(before), sharedByPeers(after)) {
			return s, false
		}
		c.last.Peers = copyPeers(c.last.Peers, in.Peers, peers)
	}
	for _, i := range lists {
		*old[i] = append((*old[i])[:0], *now[i]...)
	}
	c.patched = &changedPart{from, to, before, after}
	return replacePart(s, before, after), true
}

// replacePart returns a State in which the peers and backends of before are replaced by those of after.
func replacePart(s, before, after State) State {
	s.Forwards = replace(s.Forwards, before.Forwards, after.Forwards, compareForward)
	s.Neighbors = replace(s.Neighbors, before.Neighbors, after.Neighbors, compareNeighbor)
	s.Rules = replace(s.Rules, before.Rules, after.Rules, compareRule)
	s.Table.Peers = replace(s.Table.Peers, before.Table.Peers, after.Table.Peers, comparePeer)
	s.Table.Members = replace(s.Table.Members, before.Table.Members, after.Table.Members, compareAddr)
	s.Routes = replace(s.Routes, before.Routes, after.Routes, compareRoute)
	s.Backends = replace(s.Backends, before.Backends, after.Backends, compareAddr)
	s.Table.Loops = replace(s.Table.Loops, before.Table.Loops, after.Table.Loops, compareLoop)
	s.Table.NotHeld = replace(s.Table.NotHeld, before.Table.NotHeld, after.Table.NotHeld, compareLoop)
	s.Table.Ports = replaceSlots(s.Table.Ports, before.Table.Ports, after.Table.Ports)
	s.Table.Virtuals = replaceSlots(s.Table.Virtuals, before.Table.Virtuals, after.Table.Virtuals)
	s.Table.Entries = replace(s.Table.Entries, before.Table.Entries, after.Table.Entries, compareEntry)
	return s
}

// backendLists returns the backends of all ports, domains and virtual IPs.
func backendLists(in Input) []*[]Backend {
	lists := make([]*[]Backend, 0, len(in.Ports)+len(in.Proxied)+len(in.Virtuals))
	for i := range in.Proxied {
		lists = append(lists, &in.Proxied[i].Backends)
	}
	for i := range in.Ports {
		lists = append(lists, &in.Ports[i].Backends)
	}
	for i := range in.Virtuals {
		lists = append(lists, &in.Virtuals[i].Backends)
	}
	return lists
}

// addressSet is a set with fast lookups of absent addresses. The zero value is empty.
type addressSet struct {
	addrs     map[netip.Addr]bool
	lastBytes [256]bool // of addrs
}

func (s *addressSet) add(a netip.Addr) {
	if s.addrs == nil {
		s.addrs = map[netip.Addr]bool{}
	}
	s.addrs[a], s.lastBytes[a.As16()[15]] = true, true
}

func (s *addressSet) has(a netip.Addr) bool { return s.lastBytes[a.As16()[15]] && s.addrs[a] }

// changedBackends has the addresses of backends that were added, changed or removed.
type changedBackends struct{ addressSet }

// compare adds the differences between two lists, and reports whether there are any. It adds more than that if the
// lists are not sorted by task id.
func (c *changedBackends) compare(old, now []Backend) (differ bool) {
	for len(old) > 0 || len(now) > 0 {
		switch {
		case len(old) > 0 && len(now) > 0 && old[0] == now[0]:
			old, now = old[1:], now[1:]
		case len(now) == 0 || len(old) > 0 && old[0].TaskID <= now[0].TaskID:
			c.add(old[0].Addr)
			old, differ = old[1:], true
		default:
			c.add(now[0].Addr)
			now, differ = now[1:], true
		}
	}
	return differ
}

// addOn adds the backends that run on one of the nodes.
func (c *changedBackends) addOn(nodes map[string]bool, backends []Backend) {
	for i := 0; i < len(backends) && len(nodes) > 0; i++ {
		if nodes[backends[i].NodeID] {
			c.add(backends[i].Addr)
		}
	}
}

// only returns the input without other backends, and without the ports and virtual IPs that then have none.
func (c *changedBackends) only(in Input) Input {
	filter := func(all []Backend) (some []Backend) {
		for i := range all {
			if c.has(all[i].Addr) {
				some = append(some, all[i])
			}
		}
		return some
	}
	out := in
	out.Ports, out.Proxied, out.Virtuals = nil, nil, nil
	for _, p := range in.Proxied {
		if p.Backends = filter(p.Backends); p.Backends != nil {
			out.Proxied = append(out.Proxied, p)
		}
	}
	for _, p := range in.Ports {
		if p.Backends = filter(p.Backends); p.Backends != nil {
			out.Ports = append(out.Ports, p)
		}
	}
	for _, v := range in.Virtuals {
		if v.Backends = filter(v.Backends); v.Backends != nil {
			out.Virtuals = append(out.Virtuals, v)
		}
	}
	return out
}

// replace returns a sorted list in which the elements of before are replaced by those of after.
func replace[T comparable](list, before, after []T, compare func(T, T) int) []T {
	c := change(before, after, compare)
	if c.Empty() {
		return list
	}
	out := make([]T, 0, len(list)+len(c.Add))
	for !c.Empty() {
		if len(c.Add) == 0 || len(c.Del) > 0 && compare(c.Del[0], c.Add[0]) <= 0 {
			if i, found := slices.BinarySearchFunc(list, c.Del[0], compare); found {
				out, list = append(out, list[:i]...), list[i+1:]
			}
			c.Del = c.Del[1:]
		} else {
			i, _ := slices.BinarySearchFunc(list, c.Add[0], compare)
			out, list = append(append(out, list[:i]...), c.Add[0]), list[i:]
			c.Add = c.Add[1:]
		}
	}
	return append(out, list...)
}

// replaceSlots returns ports in which the backends of before are replaced by those of after.
func replaceSlots(ports, before, after []Port) []Port {
	edits := map[PortKey][2][]netip.AddrPort{}
	for _, p := range before {
		edits[p.PortKey] = [2][]netip.AddrPort{p.Backends, nil}
	}
	for _, p := range after {
		edits[p.PortKey] = [2][]netip.AddrPort{edits[p.PortKey][0], p.Backends}
	}
	ports = slices.Clone(ports)
	for key, e := range edits {
		if i, found := slices.BinarySearchFunc(ports, Port{PortKey: key}, ComparePorts); found {
			ports[i].Backends = refill(ports[i].Backends, e[0], e[1])
		}
	}
	return ports
}

// refill replaces backends in slots. The last slots move into the gaps, so that few slots change.
func refill(slots, before, after []netip.AddrPort) []netip.AddrPort {
	gone, fresh := missing(before, after), missing(after, before)
	out := append(make([]netip.AddrPort, 0, len(slots)+len(fresh)), slots...)
	for _, a := range after {
		if _, ok := fresh[a]; ok {
			out = append(out, a)
		}
	}
	for i := len(slots) - 1; i >= 0 && len(gone) > 0; i-- {
		if _, ok := gone[out[i]]; ok {
			delete(gone, out[i])
			out[i] = out[len(out)-1]
			out = out[:len(out)-1]
		}
	}
	return out
}

// sameServices reports whether two inputs differ in their backends and peers at most.
func sameServices(a, b Input) bool {
	same := slices.EqualFunc(a.Ports, b.Ports, func(x, y PublishedPort) bool {
		return x.ServiceID == y.ServiceID && x.Protocol == y.Protocol && x.Published == y.Published &&
			x.Target == y.Target && x.Addr == y.Addr && x.BySource == y.BySource
	}) &&
		slices.EqualFunc(a.Proxied, b.Proxied, func(x, y Proxied) bool { return x.ServiceID == y.ServiceID }) &&
		slices.EqualFunc(a.Virtuals, b.Virtuals, func(x, y Virtual) bool {
			return x.ServiceID == y.ServiceID && x.NetworkID == y.NetworkID && x.Addr == y.Addr && x.BySource == y.BySource
		})
	a.Peers, a.Ports, a.Proxied, a.Virtuals = nil, nil, nil, nil
	b.Peers, b.Ports, b.Proxied, b.Virtuals = nil, nil, nil, nil
	a.Leaderless, a.DownAfter = b.Leaderless, b.DownAfter // no plan depends on them
	return same && reflect.DeepEqual(a, b)
}

// sameNode compares what a plan depends on, except the gateways.
func sameNode(a, b Node) bool {
	return a.ID == b.ID && a.Underlay == b.Underlay && a.Alive == b.Alive && a.Kept == b.Kept &&
		a.TunnelAddr == b.TunnelAddr && a.TunnelOnly == b.TunnelOnly && a.Sealed == b.Sealed && a.public() == b.public()
}

func cloneInput(in Input) Input {
	in.Self, in.Networks = cloneNode(in.Self), slices.Clone(in.Networks)
	in.Peers, in.Ports, in.Virtuals = slices.Clone(in.Peers), slices.Clone(in.Ports), slices.Clone(in.Virtuals)
	in.Proxied, in.Exempt = slices.Clone(in.Proxied), slices.Clone(in.Exempt)
	in.Held = slices.Clone(in.Held)
	for i, p := range in.Peers {
		in.Peers[i] = cloneNode(p)
	}
	for _, list := range backendLists(in) {
		*list = slices.Clone(*list)
	}
	return in
}

func cloneNode(n Node) Node {
	n.Gateways = maps.Clone(n.Gateways)
	return n
}
