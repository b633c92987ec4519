package proxyhost

import (
	"context"
	"net"
	"net/netip"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/https/proxy"
)

// Simulation replaces the proxy's process and the machine's network in a simulated cluster. The [Host] then
// acknowledges each routing table, and each status request (check) of the leader, at once.
type Simulation struct {
	// Apply gets each table in place of a proxy. If it is set, the Host opens no port and starts no process.
	Apply func(proxy.Table)
	// Dial connects probes to replicas.
	Dial func(context.Context, netip.AddrPort) (net.Conn, error)
}

func (h *Host) runSimulation(ctx context.Context) error {
	for {
		r := h.takeRound()
		h.cfg.Simulation.Apply(*r.table.forProxies())
		if r.check != 0 {
			r.respond(protocol.ProxyStatus{Check: r.check})
		}
		for _, done := range r.done {
			done()
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-h.wake:
		}
	}
}
