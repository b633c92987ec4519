package scheduler

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Generic resources are Swarm's user-defined node resources, such as GPUs: either a count (gpu=2) or a set of names
// (gpu=UUID1, gpu=UUID2). This file tracks which are free on a node, and picks them for a task.

// genericAccount is one kind of a node's generic resources. A node has either a number of equal pieces of a kind or a
// set of names; requests are always numbers. What exists and what is taken are kept apart, so that the node may report
// other resources at any time.
type genericAccount struct {
	named bool
	names []string // the existing names, as the node reported them
	count int64    // the existing number, if not named

	takenNames map[string]int64
	taken      int64
}

// left returns how much is free.
func (g *genericAccount) left() int64 {
	if g == nil {
		return 0
	}
	if !g.named {
		return max(0, g.count-g.taken)
	}
	n := int64(0)
	for _, name := range g.names {
		if g.takenNames[name] <= 0 {
			n++
		}
	}
	return n
}

func (g *genericAccount) total() int64 {
	switch {
	case g == nil:
		return 0
	case g.named:
		return int64(len(g.names))
	}
	return g.count
}

func (g *genericAccount) empty() bool {
	if len(g.names) > 0 || g.count != 0 {
		return false
	}
	return len(g.takenNames) == 0 && g.taken == 0
}

func (nd *node) genericOf(kind string) *genericAccount {
	g := nd.generic[kind]
	if g == nil {
		if nd.generic == nil {
			nd.generic = make(map[string]*genericAccount)
		}
		g = &genericAccount{}
		nd.generic[kind] = g
	}
	return g
}

// setGenericCapacity replaces what the node has. If a node reports a kind both as names and as a number, the first
// entry counts.
func (nd *node) setGenericCapacity(resources []swarm.GenericResource) {
	for _, g := range nd.generic {
		g.named, g.names, g.count = false, nil, 0
	}
	seen := make(map[string]bool, len(resources))
	for _, r := range resources {
		switch {
		case r.NamedResourceSpec != nil:
			g := nd.genericOf(r.NamedResourceSpec.Kind)
			reportedAsNumber := seen[r.NamedResourceSpec.Kind] && !g.named
			if reportedAsNumber || slices.Contains(g.names, r.NamedResourceSpec.Value) {
				continue
			}
			seen[r.NamedResourceSpec.Kind] = true
			g.named, g.names = true, append(g.names, r.NamedResourceSpec.Value)
		case r.DiscreteResourceSpec != nil:
			g := nd.genericOf(r.DiscreteResourceSpec.Kind)
			if seen[r.DiscreteResourceSpec.Kind] && g.named {
				continue
			}
			seen[r.DiscreteResourceSpec.Kind] = true
			g.count += r.DiscreteResourceSpec.Value
		}
	}
	maps.DeleteFunc(nd.generic, func(_ string, g *genericAccount) bool { return g.empty() })
}

// claim takes generic resources for a task (sign 1) or frees them (sign -1).
func (nd *node) claim(claims []swarm.GenericResource, sign int64) {
	for _, r := range claims {
		var kind string
		switch {
		case r.NamedResourceSpec != nil:
			kind = r.NamedResourceSpec.Kind
			g := nd.genericOf(kind)
			if g.takenNames == nil {
				g.takenNames = make(map[string]int64)
			}
			g.takenNames[r.NamedResourceSpec.Value] += sign
			if g.takenNames[r.NamedResourceSpec.Value] == 0 {
				delete(g.takenNames, r.NamedResourceSpec.Value)
			}
		case r.DiscreteResourceSpec != nil:
			kind = r.DiscreteResourceSpec.Kind
			nd.genericOf(kind).taken += sign * r.DiscreteResourceSpec.Value
		default:
			continue
		}
		if nd.generic[kind].empty() {
			delete(nd.generic, kind)
		}
	}
}

// genericRequest is how much of one kind a task needs.
type genericRequest struct {
	kind string
	n    int64
}

// genericRequests adds up what a task needs. bad is true if the list has a name, which no node can satisfy.
func genericRequests(resources []swarm.GenericResource) (reqs []genericRequest, bad bool) {
	for _, r := range resources {
		d := r.DiscreteResourceSpec
		if d == nil {
			return nil, true
		}
		if i := slices.IndexFunc(reqs, func(q genericRequest) bool { return q.kind == d.Kind }); i >= 0 {
			reqs[i].n += d.Value
			continue
		}
		reqs = append(reqs, genericRequest{d.Kind, d.Value})
	}
	return reqs, false
}

// genericOn returns the generic resources that the task needs of a node. If the node declares its GPUs, they include
// the task's count of GPUs.
func (d *requirements) genericOn(nd *node) []genericRequest {
	if d.gpus == 0 || nd.obj == nil {
		return d.generic
	}
	kind, _ := cluster.DeclaredGPUs(nd.obj.Description.Resources.GenericResources)
	if kind == "" {
		return d.generic
	}
	n := d.gpus
	if nd.obj.FeatureLevel() < cluster.FeatureGPURequests.Level {
		n = max(n, nd.generic[kind].total()) // it gives each task its first GPUs, whichever are reserved
	}
	reqs := slices.Clone(d.generic)
	if i := slices.IndexFunc(reqs, func(q genericRequest) bool { return q.kind == kind }); i >= 0 {
		reqs[i].n = max(reqs[i].n, n) // both ask for the same GPUs
		return reqs
	}
	return append(reqs, genericRequest{kind, n})
}

// choose returns resources of the node that satisfy the requests: the first free names, or a number. The node must have
// enough.
func (nd *node) choose(reqs []genericRequest) []swarm.GenericResource {
	var out []swarm.GenericResource
	for _, q := range reqs {
		g := nd.generic[q.kind]
		if g == nil || q.n <= 0 {
			continue
		}
		if !g.named {
			d := &swarm.DiscreteGenericResource{Kind: q.kind, Value: q.n}
			out = append(out, swarm.GenericResource{DiscreteResourceSpec: d})
			continue
		}
		need := q.n
		for _, name := range g.names {
			if need == 0 {
				break
			}
			if g.takenNames[name] <= 0 {
				n := &swarm.NamedGenericResource{Kind: q.kind, Value: name}
				out = append(out, swarm.GenericResource{NamedResourceSpec: n})
				need--
			}
		}
	}
	return out
}
