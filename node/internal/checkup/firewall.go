package checkup

import (
	"context"
	"net/netip"
	"strings"

	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/node/doctor"
)

// Firewalls checks whether this machine's firewalls allow the cluster's traffic. manager is invalid on a worker.
func Firewalls(ctx context.Context, mesh *ingress.Mesh, manager netip.AddrPort) []doctor.Finding {
	return firewalls(mesh.CheckFirewalls(ctx, manager))
}

func firewalls(blocked []ingress.Blocked, err error) (out []doctor.Finding) {
	const check = "firewall"
	for _, b := range blocked {
		cure := "Run '" + b.Command + "'."
		if strings.Contains(b.Traffic, " from ") {
			cure += " If strangers can reach this machine, limit the rule to the nodes' addresses."
		}
		out = append(out, doctor.Bad(check, cure, "%s blocks %s", b.Firewall, b.Traffic))
	}
	switch {
	case err != nil: // rules that use an ipset cannot be copied, and that is no fault of theirs
		out = append(out, doctor.Note(check,
			"not checked (%v); the firewall matters only if nodes or published ports cannot be reached: "+
				"then open the ports in docs/host-network.md", err))
	case len(out) == 0:
		out = append(out, doctor.Good(check, "no firewall on this machine blocks the cluster's traffic; "+
			"overlay networks take packets from the nodes' addresses only"))
	}
	return out
}
