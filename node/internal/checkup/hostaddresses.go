package checkup

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

// hostAddresses tells 'miniswarm doctor' which ports are published on one IP address only, as in 10.0.0.5:80:80. Such a
// port is closed on a node that lacks the address. own are the addresses of this machine.
func hostAddresses(ports []plan.PortKey, own []netip.Addr) (out []problems.Finding) {
	const check = "host addresses"
	var open, closed []string
	for _, p := range ports {
		if p.Addr.IsLoopback() || p.Addr.IsUnspecified() || slices.Contains(own, p.Addr) {
			open = append(open, p.String())
		} else {
			closed = append(closed, p.String())
		}
	}
	if len(open) > 0 {
		out = append(out, problems.Pass(check, "open on their address only: %s", firstPorts(open)))
	}
	if len(closed) > 0 {
		out = append(out,
			problems.Note(check, "closed on this node, which does not have the address: %s", firstPorts(closed)))
	}
	return out
}

// firstPorts keeps a range of ports from filling the screen.
func firstPorts(all []string) string {
	const most = 8
	if len(all) <= most {
		return strings.Join(all, ", ")
	}
	return strings.Join(all[:most], ", ") + " and " + humanize.Count(len(all)-most, "other port")
}
