package ingress

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"time"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/ingress/probe"
	"github.com/miniswarm/miniswarm/internal/base/beat"
	"github.com/miniswarm/miniswarm/internal/base/logthrottle"
)

// A direct route sends the mesh's packets to another node (a peer) on the same layer 2 segment without VXLAN. Many
// clouds drop such packets, so the route is used only while it is proven: while the peer responds to the probes of
// package probe. A peer's Underlay is its machine's address.

// firstProbes probes are sent at firstProbeInterval after the peers have changed.
const (
	firstProbeInterval = probe.Interval / 4
	firstProbes        = 12
)

// directProbes finds out which peers can be reached directly, without VXLAN.
type directProbes struct {
	m       *Mesh
	prober  *probe.Prober
	key     []byte              // the prober's
	asked   map[netip.Addr]bool // peers that were probed last
	since   int                 // probes since the peers have changed
	failure logthrottle.Failure
}

// logFailure logs a failed probe. Until the engine has made the bridge, probes fail every second.
func (r *directProbes) logFailure(ctx context.Context, err error) {
	if err == nil || ctx.Err() != nil {
		r.failure.Recovered(time.Now())
		return
	}
	r.m.logFailure(ctx, &r.failure, slog.LevelWarn, "test direct routes to other nodes", err)
}

func (r *directProbes) close() {
	if r.prober != nil {
		r.prober.Close()
		r.prober = nil
	}
}

func (r *directProbes) pause() time.Duration {
	if r.since < firstProbes {
		return firstProbeInterval
	}
	return beat.Until(probe.Interval)
}

// probe applies the responses to the last probes, and sends new ones.
func (r *directProbes) probe(ctx context.Context) error {
	m := r.m
	m.mu.Lock()
	defer m.mu.Unlock()
	r.since++
	self, ok := m.ingressGateway()
	key := m.input.ProbeKey
	if !ok || m.alwaysVXLAN || len(key) == 0 || encryptsIngress(m.input) || m.input.Self.Underlay.Is6() {
		r.close()
		return nil
	}
	if r.prober == nil || r.prober.Self() != self || !bytes.Equal(r.key, key) {
		r.close()
		r.key = key
		p, err := probe.Listen(ctx, m.log, self, key)
		if err != nil {
			return err
		}
		r.prober = p
	}
	direct, peers, err := m.findDirect(r.prober)
	if err != nil {
		return err
	}
	if !maps.Equal(direct, m.direct) {
		for id, d := range direct {
			if d.Proven != m.direct[id].Proven {
				m.log.Debug("route to another node changed", "node", id, "device", d.Device, "vxlan", !d.Proven,
					"todo", "nothing: traffic goes directly where that works, and through VXLAN otherwise")
			}
		}
		m.direct = direct
		if err = m.reapply(ctx); err != nil {
			return err
		}
	}
	asked := map[netip.Addr]bool{}
	for _, p := range peers {
		asked[p.Addr] = true
	}
	if !maps.Equal(asked, r.asked) {
		r.asked, r.since = asked, 0
	}
	r.prober.Ask(peers)
	return nil
}

// ingressGateway returns this node's address on the ingress network.
func (m *Mesh) ingressGateway() (netip.Addr, bool) {
	for _, o := range m.want.Overlays {
		if o.Ingress {
			return o.Gateway, m.applied
		}
	}
	return netip.Addr{}, false
}

// findDirect returns the peers on shared network segments with their probe results, and the peers to probe next.
func (m *Mesh) findDirect(p *probe.Prober) (map[string]plan.Direct, []probe.Peer, error) {
	var addrs []netip.Addr
	for _, n := range m.input.Peers {
		addrs = append(addrs, n.Underlay)
	}
	segments, err := m.kernel.Segments(addrs)
	if err != nil {
		return nil, nil, err
	}
	direct := map[string]plan.Direct{}
	var peers []probe.Peer
	for _, n := range m.input.Peers {
		gw, ok := n.Gateways[m.ingressID()]
		if !ok || n.Underlay.Is6() || m.tunnel.Reached(n.ID) {
			continue
		}
		before, known := m.direct[n.ID]
		seg, near := segments[n.Underlay]
		switch {
		case near:
			d := plan.Direct{Device: seg.Device, MAC: seg.MAC, Proven: p.Proven(gw)}
			if d.MAC == (plan.MAC{}) && known && before.Device == d.Device {
				d.MAC = before.MAC // the kernel's entry has expired, but the MAC address is the same
			}
			d.Proven = d.Proven && d.MAC != (plan.MAC{})
			direct[n.ID] = d
			peers = append(peers, probe.Peer{Addr: gw, Device: seg.Index, Recognised: d.MAC != (plan.MAC{})})
		case known:
			// The peer may still have connections whose replies need the direct route.
			before.Proven = false
			direct[n.ID] = before
		}
	}
	return direct, peers, nil
}

func (m *Mesh) ingressID() string {
	for _, o := range m.want.Overlays {
		if o.Ingress {
			return o.ID
		}
	}
	return ""
}

// restoreDirect restores the direct routes that a former process has left in the kernel.
func (m *Mesh) restoreDirect(ctx context.Context) error {
	if m.direct != nil {
		return nil
	}
	have, err := m.kernel.Read(ctx, plan.State{})
	if err != nil {
		return err
	}
	peers, err := m.table.Recall(ctx)
	if err != nil {
		return fmt.Errorf("restore direct routes: %w", err)
	}
	m.direct = plan.Recall(m.input, peers, have.Routes)
	return nil
}

// addDirect adds the known direct routes to peers. It leaves out a peer with this machine's own address: the peer
// has moved, and this machine has its former address.
func (m *Mesh) addDirect(peers []plan.Node) []plan.Node {
	out := make([]plan.Node, len(peers))
	for i, p := range peers {
		if d, ok := m.direct[p.ID]; ok && !m.alwaysVXLAN && p.Underlay != m.input.Self.Underlay && p.Underlay.Is4() {
			p.Direct = new(d) // with &d, every peer would cost an allocation
		}
		out[i] = p
	}
	return out
}
