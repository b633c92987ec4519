package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// accountsWithTasks returns the accounts of nodes n0, n1 and so on, with these numbers of tasks of the service s. The
// first two are in the zone a, and each further two in another.
func accountsWithTasks(s Strategy, tasks ...int) *Accounts {
	a := New()
	a.strategy = s
	for i, n := range tasks {
		nd := newNode(fmt.Sprint("n", i))
		nd.Spec.Labels = map[string]string{"zone": string(rune('a' + i/2))}
		a.SetNode(nd)
		for k := range n {
			a.SetTask(nil, newTask("s", fmt.Sprint(i, "-", k), nd.ID))
		}
	}
	return a
}

func TestEvenBesideSwarmsRule(t *testing.T) {
	zones := []swarm.PlacementPreference{{Spread: &swarm.SpreadOver{SpreadDescriptor: "node.labels.zone"}}}
	for name, c := range map[string]struct {
		had, spread, even []int
		placement         swarm.Placement
		n                 int
		uneven            string
	}{
		"new machines": {
			had: []int{4, 4, 4, 0, 0, 0, 0}, n: 8, spread: []int{4, 4, 4, 1, 1, 1, 5}, even: []int{4, 4, 4, 2, 2, 2, 2},
			uneven: "n6 ended with 5 tasks of this service, and n3 with 1",
		},
		"empty machines":   {had: []int{0, 0, 0}, n: 7, spread: []int{3, 2, 2}, even: []int{3, 2, 2}},
		"a gap of old":     {had: []int{9, 0}, n: 3, spread: []int{9, 3}, even: []int{9, 3}},
		"more than places": {[]int{2, 0, 0}, []int{3, 3, 3}, []int{3, 3, 3}, swarm.Placement{MaxReplicas: 3}, 9, ""},
		"new zones": {
			had: []int{6, 6, 0, 0, 0, 0}, n: 8, placement: swarm.Placement{Preferences: zones},
			spread: []int{6, 6, 4, 3, 1, 0}, even: []int{6, 6, 2, 2, 2, 2},
			uneven: `node.labels.zone "b" ended with 7 tasks of this service, and "c" with 1`,
		},
	} {
		for s, want := range map[Strategy][]int{Spread: c.spread, Even: c.even} {
			task, got, uneven := newTask("s", "t", ""), slices.Clone(c.had), ""
			task.Spec.Placement = &c.placement
			res := accountsWithTasks(s, c.had...).Place(Group{task, c.n}, t0)
			for i := range got {
				got[i] += perNode(res.Placements)[fmt.Sprint("n", i)]
			}
			if res.Decision.Uneven != nil {
				uneven = res.Decision.Uneven.String()
			}
			if !slices.Equal(got, want) || uneven != map[Strategy]string{Spread: c.uneven}[s] {
				t.Errorf("%s, with %s: %v and %q, want %v", name, s, got, uneven, want)
			}
		}
	}
}

// Among all filters and failures, a group gets the nodes that its tasks would get one by one. Without preferences,
// those are also Swarm's nodes for single tasks, and Uneven is set only if they differ from Swarm's for the group.
func TestEvenPlacesOneByOne(t *testing.T) {
	for _, seed := range testseed.Range(t, 100) {
		s := newScenario(rand.New(rand.NewPCG(seed, 2)), 14)
		s.services = append(s.services, s.template("s0"), s.template("s1"))
		for i := range s.maxNodes {
			s.setNode(s.node(fmt.Sprintf("n%02d", i)))
		}
		for range 15 {
			s.step(t)
		}
		for _, task := range s.services {
			g, single := Group{task, 1 + s.r.IntN(40)}, Even
			s.a.strategy = Spread
			swarms := s.a.tryPlace(g, s.now)
			s.a.strategy = Even
			even := s.a.tryPlace(g, s.now)
			if p := task.Spec.Placement; p == nil || len(p.Preferences) == 0 {
				single = Spread
			}
			s.a.strategy = single
			var want []Placement
			for range g.N {
				want = append(want, s.a.Place(Group{task, 1}, s.now).Placements...)
			}
			s.a.Rollback()
			s.a.verify(t)
			if diff := cmp.Diff(want, even.Placements); diff != "" || (len(want) < g.N) != (even.Explanation != "") {
				t.Fatalf("seed %d: %q (-want +got):\n%s", seed, even.Explanation, diff)
			}
			if swarms.Decision.Uneven != nil && cmp.Equal(perNode(swarms.Placements), perNode(want)) {
				t.Fatalf("seed %d: even does no better than %s", seed, swarms.Decision.Uneven)
			}
		}
	}
}
