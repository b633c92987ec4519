package plan

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

func replicaNumbered(slot int) Backend {
	return Backend{
		TaskID: fmt.Sprint("task", slot), NodeID: "self", Replica: fmt.Sprint(slot),
		Addr: netip.AddrFrom4([4]byte{10, 0, byte(1 + slot/256), byte(slot)}),
	}
}

// expectShare allows five standard deviations.
func expectShare(t *testing.T, what string, slots, n int) {
	t.Helper()
	mean := float64(sourceSlots) / float64(n)
	if math.Abs(float64(slots)-mean) > 5*math.Sqrt(mean) || slots == 0 {
		t.Errorf("%s: %d of %d slots with %d replicas, want about %.0f", what, slots, sourceSlots, n, mean)
	}
}

func TestBySourceIsEvenAndMovesOneShare(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.First(t)+1, 2))
	for range 200 {
		n := 2 + r.IntN(1+r.IntN(100))
		var all []Backend
		for _, slot := range r.Perm(n + r.IntN(n))[:n] {
			all = append(all, replicaNumbered(1+slot))
		}
		with, without := slotsBySource(all, 80), slotsBySource(all[1:], 80)
		shares := map[netip.Addr]int{}
		for i := range with {
			shares[with[i].Addr()]++
			if with[i] != without[i] && with[i].Addr() != all[0].Addr {
				t.Fatalf("slot %d moves between two replicas that stay", i)
			}
		}
		for _, e := range all {
			expectShare(t, e.TaskID, shares[e.Addr], n)
		}
		// An update gives every replica another task and address.
		next := slices.Clone(all)
		r.Shuffle(n, func(i, j int) { next[i], next[j] = next[j], next[i] })
		for i := range next {
			next[i].TaskID, next[i].Target = fmt.Sprint(r.Int()), 81
		}
		for i, slot := range slotsBySource(next, 80) {
			if slot != netip.AddrPortFrom(with[i].Addr(), 81) {
				t.Fatalf("slot %d has left its replica in an update", i)
			}
		}
	}
}

// Nodes of different versions must agree.
func TestBySourceNeverChanges(t *testing.T) {
	got := ""
	for _, slot := range slotsBySource([]Backend{replicaNumbered(1), replicaNumbered(2), replicaNumbered(3)}, 80)[:24] {
		got += fmt.Sprint(slot.Addr().As4()[3])
	}
	if want := "111232321232111221231233"; got != want || sourceSlots != 2048 {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestBySourceDoesNotDependOnEarlierPlans(t *testing.T) {
	input := func(bySource bool, slots ...int) Input {
		p := PublishedPort{ServiceID: "web", Protocol: TCP, Published: 80, Target: 80, BySource: bySource}
		for _, slot := range slots {
			p.Backends = append(p.Backends, replicaNumbered(slot))
		}
		return Input{
			Self: Node{ID: "self", Underlay: netip.MustParseAddr("192.0.2.1"),
				Gateways: map[string]netip.Addr{"in": netip.MustParseAddr("10.0.0.2")}},
			Networks: []Network{{ID: "in", VNI: 1, Subnet: netip.MustParsePrefix("10.0.0.0/16"), Ingress: true}},
			Ports:    []PublishedPort{p},
		}
	}
	var plans Incremental
	var prev *State
	for i, in := range []Input{
		input(false, 1, 2), input(true, 1, 2), input(true, 1, 2, 3), input(true), input(true, 2), input(false, 2),
	} {
		got, err := plans.Build(in, prev)
		want, _ := Build(in, nil)
		if err != nil || !reflect.DeepEqual(got.Table.Ports, want.Table.Ports) {
			t.Fatalf("step %d differs from a fresh plan: %v", i, err)
		}
		prev = &got
	}
}
