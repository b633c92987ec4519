package portfilter

import (
	"net/netip"
	"slices"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// HostModePort describes a port that the engine publishes, with the path that the engine's NAT rule gives it. An IPv6
// port without such a rule is served by docker-proxy.
func (r Rules) HostModePort(key plan.PortKey) Port {
	port := Port{PortKey: key, Unmarked: true}
	published := netip.AddrPortFrom(key.Addr, key.Port)
	p := packet{protocol: key.Protocol, published: published, Path: Path{To: published}}
	for _, rule := range r[chain{"nat", "DOCKER"}] {
		// The rule excludes clients on the container's own bridge, unless docker-proxy is disabled.
		bridge := slices.IndexFunc(rule.conditions, func(c condition) bool { return c.negated && c.option == "-i" })
		if rule.destination.IsValid() && bridge >= 0 && rule.matches(p) == yes {
			port.Paths = append(port.Paths, Path{rule.destination, rule.conditions[bridge].value})
		}
	}
	return port
}
