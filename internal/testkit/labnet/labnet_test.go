package labnet

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

func TestALinkDelaysQueuesAndLoses(t *testing.T) {
	const ms = time.Millisecond
	link, c, start := Link{RoundTrip: 30 * ms, Loss: 0.01, BitsPerSecond: 1e6, Queue: 15 * ms}, &cable{}, time.Unix(1, 0)
	for i, p := range []struct {
		at, due time.Duration // due is 0 for a lost packet
		chance  float64
	}{{0, 25 * ms, 0.5}, {0, 0, 0.005}, {0, 35 * ms, 0.5}, {0, 0, 0.5}, {100 * ms, 125 * ms, 0.5}} {
		due, passes := link.admit(c, 1250, start.Add(p.at), p.chance)
		if passes != (p.due > 0) || passes && due.Sub(start) != p.due {
			t.Errorf("packet %d: passes %t after %v, want %v", i, passes, due.Sub(start), p.due)
		}
	}
}

// The cloud drops foreign sources. Delay and filters apply between hosts, also together with the lab's own loss.
func TestCloud(t *testing.T) {
	l := lab.ForTest(t, lab.Options{Nodes: 2, NoDaemon: true, Network: "cloud"})
	n, ctx := Of(t, l), t.Context()
	hosts, err := l.Hosts()
	n.check(err)
	// refusedWithin reports whether a closed port of vm2 answers.
	refusedWithin := func(seconds float64, to any) bool {
		out, _ := l.Output(ctx, "vm1", "sh", "-c", fmt.Sprintf("timeout %v bash -c ': </dev/tcp/%v/9' 2>&1", seconds, to))
		return strings.Contains(out, "refused")
	}
	refused := func(to any) bool { return refusedWithin(60, to) }
	silent := func(to any) bool { return !refusedWithin(2, to) }
	public, public6 := Public(hosts[1])
	n.Shape(Link{RoundTrip: 600 * time.Millisecond})
	for _, to := range []any{hosts[1].Addr, hosts[1].Addr6} {
		if !refused(to) || refusedWithin(0.5, to) {
			t.Errorf("%v does not answer, or without a delay", to)
		}
	}
	if !refused(public) || !refused(public6) {
		t.Error("the public addresses do not answer")
	}

	n.Drop("tcp dport 9")
	if !silent(hosts[1].Addr) {
		t.Error("a filtered port answers")
	}
	n.Allow()
	n.check(l.Lose(ctx, "vm1", "vm2", 100))
	if !silent(hosts[1].Addr) || !silent(public) {
		t.Error("a lost packet is answered")
	}
	n.check(l.Cut(ctx, "vm2"))
	n.check(l.Heal(ctx, "vm2"))
	if !refused(hosts[1].Addr) || !refused(public6) {
		t.Error("vm2 does not answer after it was healed")
	}

	own, _ := Public(hosts[0])
	_, err = l.Output(ctx, "vm1", "sh", "-c", fmt.Sprintf("ip route add %v via %v dev eth0 src %v",
		hosts[1].Addr, l.MachineAddr().Next(), own))
	n.check(err)
	if !silent(hosts[1].Addr) {
		t.Error("the private network passes a public source address")
	}
}
