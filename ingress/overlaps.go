package ingress

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/miniswarm/miniswarm/ingress/overlay"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
	"github.com/miniswarm/miniswarm/internal/network/resolvconf"
)

// HostRanges returns the addresses that the calling thread's network namespace uses outside the cluster.
func HostRanges() ([]hostrange.Range, error) {
	kernel, err := overlay.Open("")
	if err != nil {
		return nil, err
	}
	defer kernel.Close()
	all, err := kernel.HostRanges()
	for _, server := range append(resolvconf.Local().Servers(), resolvconf.Local().EngineServers()...) {
		all = append(all, hostrange.Single(hostrange.NameServer, server, ""))
	}
	return hostrange.Normalize(all), err
}

// OverlapError means that the subnet of a network has addresses that this machine uses outside the cluster.
type OverlapError struct {
	Network string
	Ingress bool
	Subnet  netip.Prefix
	With    hostrange.Range
}

func (e *OverlapError) Error() string {
	return fmt.Sprintf("subnet %v of network %s overlaps with this machine's %v", e.Subnet, e.Network, e.With)
}

// overlapOf returns the worst overlap of a network with the machine's ranges, nil if there is none.
func overlapOf(n BridgeNetwork, ranges []hostrange.Range) *OverlapError {
	found := hostrange.Overlapping(ranges, n.Subnet)
	if len(found) == 0 {
		return nil
	}
	worst := found[max(0, slices.IndexFunc(found, hostrange.Range.Essential))]
	return &OverlapError{Network: n.Name, Ingress: n.Ingress, Subnet: n.Subnet, With: worst}
}

// CheckNewBridge returns an *OverlapError if the network's bridge would hide an address, a gateway or a DNS server
// from this machine. It allows an overlap with only a route, so that a cluster that has worked with one continues to.
func CheckNewBridge(n BridgeNetwork) error {
	ranges, err := HostRanges()
	if e := overlapOf(n, ranges); e != nil && e.With.Essential() {
		return fmt.Errorf("%w; 'miniswarm doctor' says how to move the network", e)
	}
	if err != nil {
		return fmt.Errorf("cannot check that network %s does not overlap with this machine's addresses: %w; "+
			"if this persists, run 'miniswarm doctor' on this node", n.Name, err)
	}
	return nil
}

// Overlaps returns the overlaps of this node's networks with the machine's ranges.
func (m *Mesh) Overlaps() (all []*OverlapError, err error) {
	ranges, err := HostRanges()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range m.input.Networks {
		b, _ := m.bridgeOf(n)
		if e := overlapOf(b, ranges); e != nil {
			all = append(all, e)
		}
	}
	return all, err
}

// logOverlaps logs the overlaps that are not in logged, and returns all of them.
func (m *Mesh) logOverlaps(logged []OverlapError) (now []OverlapError) {
	all, err := m.Overlaps()
	if err != nil {
		return logged // Verify reads routes too, and reports the error
	}
	for _, e := range all {
		if now = append(now, *e); !slices.Contains(logged, *e) {
			m.log.Warn("subnet overlaps with machine's network",
				"network", e.Network, "subnet", e.Subnet, "with", e.With,
				"effect", "addresses in both ranges may be unreachable",
				"todo", "'miniswarm doctor' on this node says how to move the network")
		}
	}
	return now
}
