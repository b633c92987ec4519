package checkup

import (
	"context"
	"errors"
	"net/netip"

	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/health/timedcheck"
)

// RestrictedPorts reports the published ports that this machine's iptables rules close, or leave open by mistake.
func RestrictedPorts(ctx context.Context, mesh *ingress.Mesh, engineHost, nodeID string) (found []problems.Finding) {
	const check = "firewall"
	hostMode, err := hostModePorts(ctx, engineHost, nodeID)
	if errors.Is(err, context.DeadlineExceeded) { // the engine's own check reports other errors
		found = append(found, timedcheck.TimedOut(check, "the check of host-mode ports timed out%s", timedcheck.Load()))
	}
	restrictions, err := mesh.PortRestrictions(ctx, hostMode)
	if err != nil {
		return append(found, problems.Note(check,
			"restrictions of published ports were not checked (%v); test them from another machine, also over IPv6", err))
	}
	for _, r := range restrictions {
		closeIt := "To block all of these clients, run '" + r.Command + "', and save the rule. " +
			"docs/host-network.md shows how to allow some."
		switch r.Kind {
		case ingress.PortMissedByRules:
			found = append(found, problems.Warn(check, closeIt,
				"open to all IPv4 clients on %s despite DOCKER-USER: %s; its rules depend on the destination address or "+
					"output interface, which differ for a service, or an earlier rule in FORWARD accepts the clients",
				r.Interface, r.Ports))
		case ingress.PortOpenOverIPv6:
			found = append(found, problems.Warn(check, closeIt,
				"restricted for IPv4, but open to IPv6 clients on %s: %s", r.Interface, r.Ports))
		case ingress.PortClosed: // no warning, because a port may be meant to be open only on other nodes
			f := problems.Note(check, "published, but iptables blocks all IPv4 clients on other machines: %s", r.Ports)
			f.Cure = "If clients should connect through this node, find the rule with 'iptables -S DOCKER-USER' or " +
				"'iptables-save', and allow them."
			found = append(found, f)
		case ingress.PortMayBeRestricted:
			found = append(found, problems.Note(check, "published, and subject to iptables rules that were not evaluated, "+
				"such as rate limits; IPv6 needs its own rules: %s", r.Ports))
		case ingress.PortRestricted:
			found = append(found, problems.Note(check, "published, and iptables allows only certain IPv4 clients: %s", r.Ports))
		}
	}
	return found
}

// hostModePorts returns the ports that the engine publishes for this node's tasks.
func hostModePorts(ctx context.Context, engineHost, nodeID string) (ports []plan.PortKey, err error) {
	ctx, cancel := context.WithTimeout(ctx, timedcheck.ResponseLimit)
	defer cancel()
	engine, err := engineclient.Open(engineHost)
	if err != nil {
		return nil, err
	}
	defer engine.Close()
	containers, err := engine.List(ctx, engineclient.LabelNodeID, nodeID)
	protocols := map[string]plan.Protocol{"tcp": plan.TCP, "udp": plan.UDP}
	for _, c := range containers {
		for _, p := range c.Ports {
			addr, _ := netip.ParseAddr(p.IP) // a port that is only exposed has none
			if protocol, ok := protocols[p.Type]; ok && addr.IsValid() {
				ports = append(ports, plan.PortKey{Protocol: protocol, Port: p.PublicPort, Addr: addr})
			}
		}
	}
	return ports, err
}
