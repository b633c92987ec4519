package plan

import "slices"

// This file extends Incremental (incremental.go) to IPv6. If the last Build has only patched the IPv4 state (four) for
// some changed replicas and nodes, the IPv6 state is patched for the same ones, instead of being derived in full.

// lastIPv6 is what an Incremental keeps for its IPv6 states.
type lastIPv6 struct {
	state State
	ports []PortKey
	build uint64 // number of the call of Build that state belongs to
}

// IPv6 is like the function IPv6 for the result of the last Build, apart from the order of slots. in is the input of
// that Build, possibly without some ports. The caller must not modify the result.
func (c *Incremental) IPv6(in Input) State {
	next := lastIPv6{ports: make([]PortKey, len(in.Ports)), build: c.builds}
	for i, p := range in.Ports {
		next.ports[i] = p.Key()
	}
	if p := c.patched; p != nil && c.six.build+1 == c.builds && slices.Equal(next.ports, c.six.ports) {
		part := func(in Input, four State) State {
			absent := func(p PublishedPort) bool { return !slices.Contains(next.ports, p.Key()) }
			in.Ports = slices.DeleteFunc(slices.Clone(in.Ports), absent)
			return IPv6(in, four)
		}
		next.state = replacePart(c.six.state, part(p.from, p.before), part(p.to, p.after))
	} else {
		next.state = IPv6(in, c.built)
	}
	c.six = next
	return next.state
}
