package node

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/health/timedcheck"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
	"github.com/miniswarm/miniswarm/node/doctor"
	"github.com/miniswarm/miniswarm/node/internal/checkup"
)

// This file checks whether the machine suits a cluster: its routes, firewall and Docker Engine. init and join refuse
// some problems beforehand, and print the others afterwards as findings of 'miniswarm doctor'.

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

// checkEngine refuses an engine with which the data plane cannot work. An engine that does not respond may start later.
func (n *Node) checkEngine(ctx context.Context) error {
	if !n.cfg.DataPlane {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if info, err := Machine(n.cfg).Engine(ctx); err == nil && engineclient.Rootless(info) {
		return apierror.BadRequest("%v", engineclient.ErrRootless)
	}
	return nil
}

// explainListen replaces the error of listening on the cluster port if Docker's own swarm has the port. Another port
// would not end their other conflicts.
func (n *Node) explainListen(ctx context.Context, addr string, err error) error {
	if !errors.Is(err, syscall.EADDRINUSE) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readyTimeout/4) // init must still learn the cause
	defer cancel()
	info, _ := Machine(n.cfg).Engine(ctx) // an engine that does not respond is not blamed
	return cmp.Or(doctor.SwarmPortError(info, n.cfg.Engine, addr), err)
}

// checkEngineFit reports an engine that init and join accept, although not everything works with it.
func (n *Node) checkEngineFit(ctx context.Context) []problems.Finding {
	info, _ := Machine(n.cfg).Engine(ctx) // an engine that does not respond may start later
	return doctor.EngineFindings(info, n.cfg.Engine)
}

const checkFirewall = "firewall"

// checkNewNode makes the checks that init and join print.
func (n *Node) checkNewNode(ctx context.Context) []problems.Finding {
	m := n.current()
	if m == nil {
		return []problems.Finding{}
	}
	engine := timedcheck.Start(ctx, timedcheck.ResponseLimit,
		timedcheck.Check{Name: doctor.EngineCheck, Run: n.checkEngineFit},
		timedcheck.Check{Name: checkLeftovers, Run: m.checkLeftovers})
	found := []problems.Finding{}
	if m.mesh != nil {
		found = timedcheck.Start(ctx, timedcheck.NodeLimit, timedcheck.Check{Name: checkFirewall, Run: m.checkNewNetwork})()
	}
	return append(found, engine()...)
}

// checkNewNetwork is checkHostNetwork on a new node. The check needs the node's first network, and waits for it.
func (m *membership) checkNewNetwork(ctx context.Context) []problems.Finding {
	for began := time.Now(); m.mesh.Stats().Networks == 0; {
		routing := m.agent.Status().Routing
		if !expectsNetwork(routing.Applied, routing.Err, time.Since(began)) || !retry.Sleep(ctx, 20*time.Millisecond) {
			return append(m.checkHostNetwork(ctx), problems.Warn(checkFirewall, "Run 'miniswarm doctor' in a minute.",
				"the firewall was not checked for container traffic, because this node has no overlay network yet"))
		}
	}
	return append(checkup.NewTunnels(ctx, m.mesh), m.checkHostNetwork(ctx)...)
}

// expectsNetwork reports whether it is worth waiting longer for a node's first network, given the state of its routes.
func expectsNetwork(applied bool, err error, waited time.Duration) bool {
	switch {
	case err != nil && !errors.Is(err, context.DeadlineExceeded):
		return false
	case err == nil && applied: // the leader is about to allocate the ingress network, or the cluster has none
		return waited < 10*time.Second
	}
	return waited < timedcheck.NodeLimit/2
}

// checkHostNetwork checks whether the machine's own routes and firewalls are in the cluster's way.
func (m *membership) checkHostNetwork(ctx context.Context) []problems.Finding {
	var manager netip.AddrPort
	if listen, err := netip.ParseAddrPort(m.state.ListenAddr); err == nil && m.manager() != nil {
		manager = netip.AddrPortFrom(m.state.Host(), listen.Port())
	}
	return slices.Concat(checkup.LocalSubnets(m.mesh), checkup.Firewalls(ctx, m.mesh, manager),
		checkup.RestrictedPorts(ctx, m.mesh, m.node.cfg.Engine, m.nodeID))
}
