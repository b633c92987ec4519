package overlay

import (
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// Segment is a network segment that this machine shares with another node.
type Segment struct {
	Device string
	Index  int
	// MAC is the node's address on the segment; zero while the kernel does not know it.
	MAC plan.MAC
}

// Segments returns which of addrs are on a shared segment, that is, have a route without a gateway.
func (k *Kernel) Segments(addrs []netip.Addr) (map[netip.Addr]Segment, error) {
	entries, err := k.listNeighbors(unix.AF_INET)
	if ignoreInterrupted(err) != nil {
		return nil, fmt.Errorf("find nodes on the same network segment: %w", err)
	}
	const valid = unix.NUD_PERMANENT | unix.NUD_NOARP | unix.NUD_REACHABLE |
		unix.NUD_STALE | unix.NUD_DELAY | unix.NUD_PROBE
	type where struct {
		index int
		addr  netip.Addr
	}
	macs := map[where]plan.MAC{}
	for _, e := range entries {
		if addr, ok := netip.AddrFromSlice(e.IP); ok && e.State&valid != 0 && len(e.HardwareAddr) == 6 {
			macs[where{e.LinkIndex, addr.Unmap()}] = plan.MAC(e.HardwareAddr)
		}
	}
	found, names := map[netip.Addr]Segment{}, map[int]string{}
	for _, a := range addrs {
		routes, err := k.nl.RouteGet(a.AsSlice())
		if err != nil || len(routes) != 1 {
			continue // there is no route
		}
		r := routes[0]
		if r.Gw != nil || r.Via != nil || r.Type != unix.RTN_UNICAST {
			continue
		}
		if names[r.LinkIndex] == "" { // a list of all devices would grow with the number of containers
			link, err := k.nl.LinkByIndex(r.LinkIndex)
			if err != nil {
				return nil, fmt.Errorf("find nodes on the same network segment: %w", err)
			}
			names[r.LinkIndex] = link.Attrs().Name
		}
		found[a] = Segment{Device: names[r.LinkIndex], Index: r.LinkIndex, MAC: macs[where{r.LinkIndex, a}]}
	}
	return found, nil
}
