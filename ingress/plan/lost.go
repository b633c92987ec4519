package plan

import (
	"fmt"
	"slices"
	"strings"
)

// Lost names the objects that are in both plans, last and next, but missing from the kernel's state, have. It leaves
// out the nftables table, and the settings of the mesh's own devices: udev and the engine change these when a device is
// new.
func Lost(last, next, have State) []string {
	settings := slices.DeleteFunc(lacking(last.Sysctls, next.Sysctls, have.Sysctls, compareSysctl), func(s Sysctl) bool {
		return strings.Contains(s.Key, "/"+BridgeName("")) || strings.Contains(s.Key, "/"+VXLANName(""))
	})
	return slices.Concat(
		named(lacking(last.Overlays, next.Overlays, have.Overlays, compareOverlay), func(o Overlay) string {
			return fmt.Sprintf("device %s or %s of network %s", o.Device, o.Bridge, o.Name)
		}),
		named(lacking(last.Addresses, next.Addresses, have.Addresses, compareAddress), func(a Address) string {
			return fmt.Sprintf("address %v on %s", a.Addr, a.Device)
		}),
		named(lacking(last.Routes, next.Routes, have.Routes, compareRoute), func(r Route) string {
			return fmt.Sprintf("route %v dev %s table %d", r.Dst, r.Device, r.Table)
		}),
		named(lacking(last.Rules, next.Rules, have.Rules, compareRule), func(r Rule) string {
			return fmt.Sprintf("routing rule %d for mark %#x", r.Priority, r.Mark)
		}),
		named(lacking(last.Neighbors, next.Neighbors, have.Neighbors, compareNeighbor), func(n Neighbor) string {
			return fmt.Sprintf("neighbor %v on %s", n.Addr, n.Device)
		}),
		named(lacking(last.Forwards, next.Forwards, have.Forwards, compareForward), func(f Forward) string {
			return fmt.Sprintf("forwarding entry for %v on %s", f.Peer, f.Device)
		}),
		named(settings, func(s Sysctl) string { return "sysctl " + s.Key }),
	)
}

// lacking returns the elements of both last and next that are not in have. All lists are sorted.
func lacking[T comparable](last, next, have []T, compare func(T, T) int) []T {
	return slices.DeleteFunc(change(have, next, compare).Add, func(v T) bool {
		i, found := slices.BinarySearchFunc(last, v, compare)
		return !found || last[i] != v
	})
}

func named[T any](all []T, name func(T) string) (names []string) {
	for _, v := range all {
		names = append(names, name(v))
	}
	return names
}
