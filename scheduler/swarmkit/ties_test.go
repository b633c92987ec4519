package swarmkit

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// draws is how often the rules are applied with random decisions of ties.
const draws = 5000

// allowed returns the results that swarmkit's rules allow for any order of nodes that tie, as canonical writes them.
//
// Swarmkit uses nodes that tie in the order of its heap, which was filled from a map. With few nodes, some of these
// orders never occur, so repeating a scenario does not help. Which node comes first can make a difference: the last
// node before those that failed too often gets as many tasks as it can take.
func (s *scenario) allowed(t *testing.T) map[string]bool {
	t.Helper()
	rules, r, out := s.rules(t), rand.New(rand.NewPCG(1, 1)), map[string]bool{}
	for range draws {
		out[s.canonical(result{perNode: rules.follow(s.n, r)})] = true
	}
	return out
}

// place is a node with what the rules need to know about it.
type place struct {
	id string
	// failures is 0 below five. service counts the tasks of the service on the node, others those of other services.
	// room is how many tasks of the group the node can take, given how many it has got.
	failures, service, others, room, given int
}

// less ranks nodes as swarmkit's nodeLess does.
func (p *place) less(o *place) bool {
	switch service, than := p.service+p.given, o.service+o.given; {
	case p.failures != o.failures:
		return p.failures < o.failures
	case service != than:
		return service < than
	default:
		return service+p.others < than+o.others
	}
}

// fork is a branch of the preferences, with branches or nodes below it.
type fork struct {
	tasks int
	next  map[string]*fork
	nodes []*place
}

// rules returns the nodes of a scenario for the rules. Swarmkit itself says how many tasks fit on each node.
func (s *scenario) rules(t *testing.T) *fork {
	t.Helper()
	root := &fork{}
	for _, n := range s.nodes {
		p := &place{id: n.ID}
		var failed int
		if p.service, failed = s.had(n.ID); failed >= 5 {
			p.failures = failed
		}
		for _, o := range s.running {
			if o.NodeID == n.ID && o.ServiceID != s.group.ServiceID && o.DesiredState == swarm.TaskStateRunning {
				p.others++
			}
		}
		alone, group, placement := *s, *s.group, swarm.Placement{}
		if with := group.Spec.Placement; with != nil {
			placement = *with
		}
		placement.Constraints = append(slices.Clone(placement.Constraints), "node.id=="+n.ID)
		group.Spec.Placement, alone.group = &placement, &group
		p.room = alone.swarmkit(t).perNode[n.ID]

		at := root
		for _, value := range s.path(n) {
			at.tasks += p.service
			if at.next == nil {
				at.next = map[string]*fork{}
			}
			if at.next[value] == nil {
				at.next[value] = &fork{}
			}
			at = at.next[value]
		}
		at.tasks += p.service
		at.nodes = append(at.nodes, p)
	}
	return root
}

// follow places n tasks with a random order of ties and branches, and returns how many each node got.
func (f *fork) follow(n int, r *rand.Rand) map[string]int {
	f.each(func(p *place) { p.given = 0 })
	f.subtree(n, &n, r)
	got := map[string]int{}
	f.each(func(p *place) {
		if p.given > 0 {
			got[p.id] = p.given
		}
	})
	return got
}

func (f *fork) each(do func(*place)) {
	for _, p := range f.nodes {
		do(p)
	}
	for _, b := range f.next {
		b.each(do)
	}
}

// subtree works like swarmkit's scheduleNTasksOnSubtree: of the left tasks, n are to be placed in this branch.
func (f *fork) subtree(n int, left *int, r *rand.Rand) int {
	if f.next == nil {
		return f.leaf(n, left, r)
	}
	took, tasks, full := 0, f.tasks, map[*fork]bool{}
	for converging := true; took != n && len(full) < len(f.next) && converging; {
		usable := len(f.next) - len(full)
		share, odd := (tasks+n-took)/usable, (tasks+n-took)%usable
		converging = false
		branches := slices.Sorted(maps.Keys(f.next))
		r.Shuffle(len(branches), func(i, j int) { branches[i], branches[j] = branches[j], branches[i] })
		for _, value := range branches {
			b := f.next[value]
			if full[b] || b.tasks > share || b.tasks == share && odd == 0 {
				continue
			}
			converging = true
			part := share - b.tasks
			if odd > 0 {
				part++
			}
			got := b.subtree(part, left, r)
			if got < part {
				full[b] = true
				tasks -= b.tasks
			} else if odd > 0 {
				odd--
			}
			took += got
		}
	}
	return took
}

// leaf works like swarmkit's scheduleNTasksOnNodes.
func (f *fork) leaf(n int, left *int, r *rand.Rand) int {
	nodes := slices.DeleteFunc(slices.Clone(f.nodes), func(p *place) bool { return p.given >= p.room })
	r.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	slices.SortStableFunc(nodes, func(a, b *place) int {
		switch {
		case a.less(b):
			return -1
		case b.less(a):
			return 1
		}
		return 0
	})
	took := 0
	for at := 0; len(nodes) > 0 && took < n && *left > 0; took, *left = took+1, *left-1 {
		for skipped := 0; nodes[at%len(nodes)].given >= nodes[at%len(nodes)].room; skipped++ {
			if skipped == len(nodes) {
				return took
			}
			at++
		}
		p := nodes[at%len(nodes)]
		p.given++
		if at+1 >= len(nodes) || nodes[at+1].less(p) {
			at++
		}
	}
	return took
}
