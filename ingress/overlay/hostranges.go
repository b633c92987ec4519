package overlay

import (
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/network/hostrange"
)

// HostRanges returns the routes, gateways and addresses that do not belong to the mesh. It reads all routing tables,
// because VPNs have their own.
func (k *Kernel) HostRanges() ([]hostrange.Range, error) {
	routes, err := listComplete(func() ([]netlink.Route, error) {
		return k.nl.RouteListFiltered(unix.AF_INET, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	})
	if ignoreInterrupted(err) != nil {
		return nil, fmt.Errorf("read the kernel's routing tables: %w", err)
	}
	names := k.deviceNames()
	var all []hostrange.Range
	for _, r := range routes {
		device := names(r.LinkIndex)
		removed := r.LinkIndex != 0 && device == ""
		if r.Protocol == routeProtocol || ownDevice(device) || removed {
			continue
		}
		switch r.Type {
		case unix.RTN_LOCAL:
			all = append(all, hostrange.Range{Kind: hostrange.Address, Prefix: prefix(r.Dst), Device: device})
		case unix.RTN_UNICAST:
			all = append(all, hostrange.Range{Kind: hostrange.Route, Prefix: prefix(r.Dst), Device: device})
		}
		if gateway, ok := netip.AddrFromSlice(r.Gw); ok {
			all = append(all, hostrange.Single(hostrange.Gateway, gateway, device))
		}
	}
	return all, nil
}
