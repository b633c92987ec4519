package ingress

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// Published ports and domains lead to a container's address on the ingress network. A program written for Compose may
// listen only on the address of its host name, or send UDP replies through another network. A redirect is a set of NAT
// rules inside the container that makes both work (nft/redirect.go).

// ApplyRedirect sets up the container in whose network namespace the calling thread is. The call may be repeated.
func ApplyRedirect(r nft.Redirect) error {
	if !slices.ContainsFunc(r.Ports, func(p plan.PortKey) bool { return p.Protocol == plan.UDP }) {
		_, err := r.Apply(r.Own)
		return err
	}
	outbound, err := outboundAddress()
	if err != nil {
		return fmt.Errorf("read the container's default route: %w", err)
	}
	changed, err := r.Apply(cmp.Or(outbound, r.Own))
	if changed {
		err = errors.Join(err, forgetUntranslatedUDP(r.Ingress))
	}
	return err
}

// outboundAddress returns the source address of the default route, or the zero value if there is no gateway. Engines
// before 28 choose that route's network themselves.
func outboundAddress() (netip.Addr, error) {
	routes, err := netlink.RouteList(nil, unix.AF_INET)
	if err != nil {
		return netip.Addr{}, err
	}
	for _, route := range routes {
		if route.Gw == nil || !route.Dst.IP.IsUnspecified() {
			continue
		}
		for _, link := range routes {
			if addr, ok := netip.AddrFromSlice(link.Src.To4()); ok && link.Dst.Contains(route.Gw) {
				return addr, nil
			}
		}
	}
	return netip.Addr{}, nil
}

// forgetUntranslatedUDP subjects earlier flows to new rules. A VPN client keeps its port, so its flow never expires.
func forgetUntranslatedUDP(ingress netip.Addr) error {
	var flows netlink.ConntrackFilter
	err := errors.Join(flows.AddProtocol(unix.IPPROTO_UDP), flows.AddIP(netlink.ConntrackReplySrcIP, ingress.AsSlice()))
	if err == nil {
		_, err = netlink.ConntrackDeleteFilters(netlink.ConntrackTable, unix.AF_INET, &flows)
	}
	if err != nil {
		return fmt.Errorf("clear the container's UDP flows: %w", err)
	}
	return nil
}
