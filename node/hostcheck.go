package node

import (
	"context"
	"net/netip"
	"time"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
	"github.com/miniswarm/miniswarm/node/doctor"
	"github.com/miniswarm/miniswarm/node/internal/checkup"
)

// hostRanges returns the addresses that this machine uses outside the cluster. They matter only with a data plane.
func (n *Node) hostRanges() []hostrange.Range {
	if !n.cfg.DataPlane {
		return nil
	}
	ranges, err := ingress.HostRanges()
	if err != nil {
		n.cfg.Logger.Warn("cannot read this machine's IP routes", "err", err,
			"todo", "new networks may overlap with these routes: run 'miniswarm doctor' on this node")
	}
	return ranges
}

// checkPoolsAreFree refuses an address pool that lies inside a route of this machine. In a wider pool, networks get the
// free parts.
func checkPoolsAreFree(pools []string, ranges []hostrange.Range) error {
	for _, text := range pools {
		pool, _ := netip.ParsePrefix(text) // checkPools refuses an invalid one
		for _, r := range hostrange.Overlapping(ranges, pool) {
			if r.Prefix.Bits() <= pool.Bits() {
				return apierror.BadRequest("address pool %v overlaps with this machine's %v; "+
					"choose another pool, or leave --default-addr-pool out", pool, r)
			}
		}
	}
	return nil
}

// checkEngine refuses an engine with which the data plane cannot work. An engine that does not answer may start later.
func (n *Node) checkEngine(ctx context.Context) error {
	if !n.cfg.DataPlane {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if info, err := Machine(n.cfg).Engine(ctx); err == nil && docker.Rootless(info) {
		return apierror.BadRequest("%v", docker.ErrRootless)
	}
	return nil
}

// checkNewNode makes the checks that init and join print. They need the node's first routes, and wait briefly for them.
func (n *Node) checkNewNode(ctx context.Context) []doctor.Finding {
	m := n.current()
	if m == nil {
		return []doctor.Finding{}
	}
	found := append([]doctor.Finding{}, m.checkLeftovers(ctx)...)
	if m.mesh == nil {
		return found
	}
	for end := time.Now().Add(5 * time.Second); ctx.Err() == nil && time.Now().Before(end); {
		if m.mesh.Stats().Networks > 0 || m.agent.Status().Routing.Err != nil {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	return append(found, m.checkHostNetwork(ctx)...)
}

// checkHostNetwork checks whether the machine's own routes and firewalls are in the cluster's way.
func (m *membership) checkHostNetwork(ctx context.Context) []doctor.Finding {
	var manager netip.AddrPort
	if listen, err := netip.ParseAddrPort(m.state.ListenAddr); err == nil && m.manager() != nil {
		manager = netip.AddrPortFrom(m.state.Host(), listen.Port())
	}
	return append(checkup.LocalSubnets(m.mesh), checkup.Firewalls(ctx, m.mesh, manager)...)
}
