package plan

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

func TestIncrementalAgreesWithBuild(t *testing.T) {
	ip := func(network, host int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(network), byte(host)}) }
	machine := func(i int) Node {
		gateways := map[string]netip.Addr{"i": ip(0, 2+i), "b": ip(1, 2+i)}
		return Node{ID: fmt.Sprint("n", i), Underlay: ip(9, 1+i), Alive: true, Gateways: gateways}
	}
	for run, seed := range testseed.Range(t, 20) {
		r := rand.New(rand.NewPCG(seed, 0))
		in := Input{
			Self:  machine(0),
			Peers: []Node{machine(1), machine(2), machine(3), machine(5), machine(6)},
			Networks: []Network{
				{ID: "i", VNI: 1, Subnet: netip.PrefixFrom(ip(0, 0), 24), Ingress: true},
				{ID: "b", VNI: 2, Subnet: netip.PrefixFrom(ip(1, 0), 24), Encrypted: seed%2 == 0},
			},
			Ports: []PublishedPort{
				{ServiceID: "s", Protocol: TCP, Published: 80, Target: 80},
				{ServiceID: "s", Protocol: UDP, Published: 53, Target: 53},
			},
			Virtuals: []Virtual{{ServiceID: "s", NetworkID: "b", Addr: ip(1, 200)}},
		}
		in.Networks[0].Subnet6 = netip.MustParsePrefix("fd00:1::/64")
		in.Networks[1].Subnet6 = netip.MustParsePrefix("fd00:2::/64")
		if seed%4 == 3 {
			in.Ports[1].ServiceID = "t"
		}
		if seed%4 == 2 { // the domain gets the backends of one port
			in.Proxied = []Proxied{{ServiceID: "d"}, {ServiceID: "e"}}
			in.Exempt = []Loop{{addr("10.0.0.201"), addr("10.0.0.202")}}
		}
		in.Networks[0].Encrypted = seed%5 == 4
		if seed%3 == 1 {
			in.Self.WireGuard = &cluster.WireGuard{Public: ip(7, 1)}
		}
		if seed%7 == 6 {
			in.Self.Underlay = netip.MustParseAddr("fd00:9::1")
			in.Peers[0].Underlay = in.Self.Underlay.Next()
		}
		var c Incremental
		var prev *State
		for step := range 100 {
			in.Held = []string{"s"}[:step/30%2]
			for range 1 + r.IntN(3) {
				k := r.IntN(3)
				list, peer := backendLists(in)[k], &in.Peers[r.IntN(len(in.Peers))]
				if in.Proxied != nil && k == 2 {
					list = &in.Virtuals[0].Backends
				}
				switch n := r.IntN(27); {
				case n == 0:
					peer.Alive = !peer.Alive
				case n == 20: // a peer joins or leaves
					m := machine(2 + r.IntN(6))
					if i := slices.IndexFunc(in.Peers, func(p Node) bool { return p.ID == m.ID }); i >= 0 {
						in.Peers = slices.Delete(in.Peers, i, i+1)
					} else {
						in.Peers = slices.Insert(in.Peers, r.IntN(len(in.Peers)+1), m)
					}
				case n == 21: // addresses repeat
					peer.Underlay = ip(9, 1+r.IntN(12))
				case n == 23:
					peer.TunnelAddr, peer.TunnelOnly = ip(8, int(peer.ID[1])), r.IntN(3) == 0
					peer.Sealed = peer.TunnelOnly && r.IntN(2) == 0
				case n == 24:
					peer.Gateways[in.Networks[k/2].ID] = ip(k/2, 100+10*r.IntN(3)+int(peer.ID[1]))
				case n == 25:
					delete(peer.Gateways, in.Networks[k/2].ID)
				case n < 10 || len(*list) == 0: // addresses repeat, and node n4 has left
					b := Backend{TaskID: fmt.Sprint(r.Int()), NodeID: fmt.Sprint("n", r.IntN(5))}
					b.Addr, b.Target, b.IPv6 = ip(k/2, 10+r.IntN(30)), uint16(r.IntN(2)), r.IntN(4) > 0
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
			if err != nil || !Compare(got, want).Empty() || !slices.Equal(got.Backends, want.Backends) ||
				run < 6 && fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("seed %d, step %d: error %v, difference %+v", seed, step, err, Compare(got, want))
			}
			prev = &got
			if r.IntN(20) == 0 {
				continue // the node has no IPv6 at the moment
			}
			open := in
			open.Ports = in.Ports[:1+step/20%2]
			six, wantSix := withSortedSlots(c.IPv6(open)), withSortedSlots(IPv6(open, got))
			if d := Compare(six, wantSix); !d.Empty() || !slices.Equal(six.Backends, wantSix.Backends) {
				t.Fatalf("seed %d, step %d: difference for IPv6 %+v", seed, step, d)
			}
		}
	}
}

func withSortedSlots(s State) State {
	for _, list := range []*[]Port{&s.Table.Ports, &s.Table.Virtuals} {
		*list = slices.Clone(*list)
		for i, p := range *list {
			(*list)[i].Backends = slices.SortedFunc(slices.Values(p.Backends), netip.AddrPort.Compare)
		}
	}
	return s
}
