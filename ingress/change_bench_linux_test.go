package ingress

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This measures a change of one replica while many services are published: the whole Apply (plan, conntrack, diff
// and the kernel's transaction), and the change of the nftables table alone.
//
//	go test -run xxx -bench EndpointChange ./ingress
func BenchmarkEndpointChange(b *testing.B) {
	const endpoints = 10
	for _, services := range []int{1, 1000} {
		b.Run(fmt.Sprintf("services=%d", services), func(b *testing.B) {
			c := newCluster(b, options{hosts: 1})
			h := c.hosts[0]
			backend := func(service, i int) plan.Backend {
				return plan.Backend{
					TaskID: fmt.Sprintf("task%d-%d", service, i),
					NodeID: h.name,
					Addr:   netip.AddrFrom4([4]byte{10, 0, 0, byte(100 + i)}),
				}
			}
			for s := range services {
				p := plan.PublishedPort{
					ServiceID: fmt.Sprint(s),
					Name:      fmt.Sprint(s),
					Protocol:  plan.TCP,
					Published: uint16(10000 + s),
					Target:    80,
				}
				for i := range endpoints {
					p.Backends = append(p.Backends, backend(s, i))
				}
				c.ports = append(c.ports, p)
			}
			c.apply()
			all := c.ports[0].Backends
			more := append(all[:len(all):len(all)], backend(0, endpoints))
			tables := make([]plan.Table, 2)
			apply := func(i int) {
				c.ports[0].Backends = [][]plan.Backend{more, all}[i%2]
				c.applyTo(h)
				tables[i%2] = h.mesh.want.Table
			}
			b.Run("all", func(b *testing.B) {
				for i := 0; b.Loop(); i++ {
					apply(i)
				}
			})
			apply(0)
			apply(1)
			b.Run("table", func(b *testing.B) {
				for i := 0; b.Loop(); i++ {
					h.must(func() error { return h.mesh.table.Apply(b.Context(), tables[i%2]) })
				}
			})
		})
	}
}

// BenchmarkLargeTable measures Apply for one changed replica among 10,000 on other nodes. The replica starts, is
// drained and ends in turn. Then a node goes down or returns. The search for connections to removed replicas, which
// Run does in the background, is reported apart.
func BenchmarkLargeTable(b *testing.B) {
	const replicas = 10_000
	ip := func(network byte, i int) netip.Addr {
		return netip.AddrFrom4([4]byte{10, network, byte(1 + i>>8), byte(i)})
	}
	for _, nodes := range []int{100, 5000} {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			c := newCluster(b, options{hosts: 1})
			h := c.hosts[0]
			in := c.input(h)
			in.Networks = in.Networks[:1]
			in.Networks[0].Subnet = netip.PrefixFrom(ingressSubnet.Addr(), 16)
			in.Networks[0].Subnet6 = netip.MustParsePrefix("fd00:1::/64") // as every ingress network has
			for i := range nodes {
				gateways := map[string]netip.Addr{ingressID: ip(0, i)}
				in.Peers = append(in.Peers, plan.Node{ID: fmt.Sprint(i), Underlay: ip(99, i), Gateways: gateways, Alive: true})
			}
			var started []plan.Backend
			for i := range replicas {
				started = append(started,
					plan.Backend{TaskID: fmt.Sprintf("%025d", i), NodeID: fmt.Sprint(i % nodes), Addr: ip(0, nodes+i)})
			}
			drained := slices.Clone(started)
			drained[0].Draining = true
			in.Ports = []plan.PublishedPort{{ServiceID: "s", Protocol: plan.TCP, Published: 80, Target: 80}}
			apply := func(step int) time.Duration {
				began := time.Now()
				in.Ports[0].Backends = [][]plan.Backend{started, drained, started[1:]}[min(step, 2)]
				if step == 3 {
					in.Peers[1].Alive = !in.Peers[1].Alive
				}
				h.must(func() error { return h.mesh.Apply(b.Context(), in) })
				return time.Since(began)
			}
			first := apply(2)
			var took [4]time.Duration
			var searched time.Duration
			h.mesh.stale.running.Store(true)
			for b.Loop() {
				for step := range took {
					took[step] += apply(step)
				}
				began := time.Now()
				h.must(func() error { return h.mesh.stale.dropLocked(b.Context()) })
				searched += time.Since(began)
			}
			b.ReportMetric(searched.Seconds()*1000/float64(b.N), "ms/search")
			for step, name := range []string{"start", "drain", "end", "peer"} {
				b.ReportMetric(took[step].Seconds()*1000/float64(b.N), "ms/"+name)
			}
			b.ReportMetric(first.Seconds(), "s/table")
		})
	}
}
