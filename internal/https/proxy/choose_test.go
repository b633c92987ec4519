package proxy

import (
	"fmt"
	"net/netip"
	"testing"
	"time"
)

// routeOf returns a route whose replicas have their tasks as addresses.
func routeOf(bySource bool, replicas ...Replica) *route {
	return newRoute(Route{BySource: bySource, Replicas: replicas}, nil, func(_ string, listed Replica) *replica {
		r := newReplica(replicaKey{}, nil)
		r.backend.Addr = listed.TaskID
		return r
	})
}

func tasks(n int) (replicas []Replica) {
	for i := range n {
		replicas = append(replicas, Replica{TaskID: fmt.Sprint(i), Slot: fmt.Sprint(i)})
	}
	return replicas
}

// shares returns how many of n requests, one after the other, each replica gets.
func shares(r *route, n int, now time.Time) map[string]int {
	got := map[string]int{}
	for range n {
		chosen := r.choose(netip.Addr{}, nil, now)
		chosen.open.Add(-1)
		got[chosen.backend.Addr]++
	}
	return got
}

func TestFewestOpenRequests(t *testing.T) {
	now := time.Now()
	r := routeOf(false, tasks(4)...)
	expect(t, fmt.Sprint(shares(r, 40, now)), "map[0:10 1:10 2:10 3:10]")
	for i, open := range []int64{3, 2, 2, 2} {
		r.members[i].open.Store(open)
	}
	expect(t, fmt.Sprint(shares(r, 30, now)), "map[1:10 2:10 3:10]")
	r.members[1].unreachableAt.Store(&now)
	expect(t, fmt.Sprint(shares(r, 30, now)), "map[2:15 3:15]")
	expect(t, fmt.Sprint(shares(r, 30, now.Add(avoidFor))), "map[1:10 2:10 3:10]")

	r = routeOf(false, tasks(1000)...)
	for range 3000 {
		r.choose(netip.Addr{}, nil, now)
	}
	for _, m := range r.members {
		if m.open.Load() != 3 {
			t.Fatalf("one of 1,000 replicas has %d of 3,000 requests", m.open.Load())
		}
	}
}

func TestAReplicaThatFailsFastGetsOnlyItsShare(t *testing.T) {
	r := routeOf(false, tasks(4)...)
	for _, m := range r.members[1:] {
		m.open.Store(5)
	}
	for i := range 8 {
		r.members[0].count(0, i%2 == 0)
	}
	if got := shares(r, 100, time.Now()); got["0"] != 25 {
		t.Errorf("the shares are %v", got)
	}
	for range 8 {
		r.members[0].count(0, false)
	}
	expect(t, fmt.Sprint(shares(r, 100, time.Now())), "map[0:100]")
}

func TestClientsStayWithTheirSlots(t *testing.T) {
	all := tasks(4)
	first := routeOf(true, all...)
	replaced := routeOf(true, all[3], all[2], all[1], Replica{TaskID: "new", Slot: "0"},
		Replica{TaskID: "0", Slot: "0", Draining: true})
	fewer := routeOf(true, all[1:]...)
	got := map[string]int{}
	for i := range 1000 {
		client := netip.AddrFrom4([4]byte{192, 0, byte(i >> 8), byte(i)})
		on := func(r *route, tried map[*replica]bool) string {
			return r.choose(client, tried, time.Now()).backend.Addr
		}
		task := on(first, nil)
		got[task]++
		if task == "0" {
			expect(t, on(replaced, nil), "new")
		} else {
			expect(t, on(replaced, nil)+on(fewer, nil), task+task)
		}
		expect(t, on(first, map[*replica]bool{first.members[0].replica: true}), on(fewer, nil))
	}
	// Nodes of different versions must agree, so these numbers must not change.
	expect(t, fmt.Sprint(got), "map[0:258 1:246 2:248 3:248]")
}
