package plan

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
)

func TestIncrementalAgreesWithBuild(t *testing.T) {
	ip := func(network, host int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(network), byte(host)}) }
	machine := func(i int) Node {
		gateways := map[string]netip.Addr{"i": ip(0, 2+i), "b": ip(1, 2+i)}
		return Node{ID: fmt.Sprint("n", i), Underlay: ip(9, 1+i), Alive: true, Gateways: gateways}
	}
	for seed := range uint64(6) {
		r := rand.New(rand.NewPCG(seed, 0))
		in := Input{
			Self:  machine(0),
			Peers: []Node{machine(1), machine(2), machine(3)},
			Networks: []Network{
				{ID: "i", VNI: 1, Subnet: netip.PrefixFrom(ip(0, 0), 24), Ingress: true},
				{ID: "b", VNI: 2, Subnet: netip.PrefixFrom(ip(1, 0), 24)},
			},
			Ports: []PublishedPort{
				{ServiceID: "s", Protocol: TCP, Published: 80, Target: 80},
				{ServiceID: "s", Protocol: UDP, Published: 53, Target: 53},
			},
			Virtuals: []Virtual{{ServiceID: "s", NetworkID: "b", Addr: ip(1, 200)}},
		}
		var c Incremental
		var prev *State
		for step := range 100 {
			for range 1 + r.IntN(3) {
				k := r.IntN(3)
				list, peer := backendLists(in)[k], &in.Peers[r.IntN(3)]
				switch n := r.IntN(20); {
				case n == 0:
					peer.Alive = !peer.Alive
				case n == 1:
					peer.Direct = &Direct{Device: "eth0", MAC: GatewayMAC(peer.Underlay), Proven: r.IntN(2) == 0}
				case n < 10 || len(*list) == 0: // addresses repeat, and node n4 has left
					b := Backend{TaskID: fmt.Sprint(r.Int()), NodeID: fmt.Sprint("n", r.IntN(5))}
					b.Addr, b.Target = ip(k/2, 10+r.IntN(30)), uint16(r.IntN(2))
					*list = append(*list, b)
				case n < 14:
					(*list)[r.IntN(len(*list))].Draining = r.IntN(2) == 0
				default:
					i := r.IntN(len(*list))
					*list = slices.Delete(*list, i, i+1)
				}
			}
			got, err := c.Build(in, prev)
			want, _ := Build(in, &got) // keeps the order of slots that have the right backends
			if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("seed %d, step %d: error %v, difference %+v", seed, step, err, Compare(got, want))
			}
			prev = &got
		}
	}
}
