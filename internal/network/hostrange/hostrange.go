// Package hostrange describes the IPv4 addresses that a machine uses outside the cluster. The bridge of an overlay
// network is on the machine itself, so an overlay subnet would hide these addresses from the whole machine.
//
// Nodes report their ranges in an engine label of their description, because managers of every version can store that.
// The package is pure.
package hostrange

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Kind says what a machine uses a range for.
type Kind string

// The kinds of ranges. All but Route are single addresses.
const (
	Route      Kind = "route"
	Address    Kind = "address"
	Gateway    Kind = "gateway"
	NameServer Kind = "nameserver"
)

// Range is a range of addresses that a machine uses.
type Range struct {
	Kind   Kind
	Prefix netip.Prefix
	// Device may be empty.
	Device string
}

// Single returns the range of one address.
func Single(kind Kind, a netip.Addr, device string) Range {
	return Range{Kind: kind, Prefix: netip.PrefixFrom(a.Unmap(), 32), Device: device}
}

// String names the range as 'ip route' and resolv.conf do.
func (r Range) String() string {
	text := string(r.Kind) + " " + strings.TrimSuffix(r.Prefix.String(), "/32")
	if r.Device != "" {
		text += " dev " + r.Device
	}
	return text
}

// Essential reports whether the machine itself needs the range. Of a route it may use only a part.
func (r Range) Essential() bool { return r.Kind != Route }

const (
	// widest is the widest route that counts. VPNs replace the default route by a few wider ones.
	widest = 8
	// maxRanges limits what the managers store for a machine with very many routes.
	maxRanges = 256
)

// Normalize sorts ranges, routes first, and removes duplicates and those that do not matter. It replaces too many
// ranges by fewer and wider ones. It modifies its argument.
func Normalize(all []Range) []Range {
	all = slices.DeleteFunc(all, func(r Range) bool {
		a := r.Prefix.Addr()
		return !a.Is4() || !a.IsGlobalUnicast() || r.Prefix.Bits() < widest
	})
	for bits := 24; ; bits -= 4 {
		slices.SortFunc(all, func(a, b Range) int {
			return cmp.Or(cmp.Compare(b.Kind, a.Kind), a.Prefix.Compare(b.Prefix), cmp.Compare(a.Device, b.Device))
		})
		if all = slices.Compact(all); len(all) <= maxRanges {
			return all
		}
		routes := slices.IndexFunc(all, Range.Essential)
		if routes < 0 || len(all)-routes > maxRanges/8 {
			routes = len(all)
		}
		for i, r := range all[:routes] {
			all[i] = Range{Kind: Route, Prefix: Widen(r.Prefix, bits)}
		}
	}
}

// Widen returns the prefix of at most that many bits that contains p.
func Widen(p netip.Prefix, bits int) netip.Prefix {
	return netip.PrefixFrom(p.Addr(), min(p.Bits(), bits)).Masked()
}

// Overlapping returns the ranges that overlap with a subnet.
func Overlapping(all []Range, subnet netip.Prefix) (found []Range) {
	for _, r := range all {
		if r.Prefix.Overlaps(subnet) {
			found = append(found, r)
		}
	}
	return found
}

const label = "miniswarm.host-ranges"

// With returns the description with exactly these ranges. Without any, it has only the engine's own labels.
func With(d swarm.NodeDescription, all []Range) swarm.NodeDescription {
	if _, has := d.Engine.Labels[label]; !has && len(all) == 0 {
		return d
	}
	labels := map[string]string{}
	maps.Copy(labels, d.Engine.Labels)
	delete(labels, label)
	var text []string
	for _, r := range all {
		text = append(text, fmt.Sprintf("%s %v %s", r.Kind, r.Prefix, r.Device))
	}
	if len(text) > 0 {
		labels[label] = strings.Join(text, ", ")
	}
	d.Engine.Labels = labels
	return d
}

// Reported reports whether the node has reported its ranges. Nodes of the first release do not.
func Reported(n *cluster.Node) bool { return n.Description.Engine.Labels[label] != "" }

// Of returns the known ranges of a node.
func Of(n *cluster.Node) (all []Range) {
	for text := range strings.SplitSeq(n.Description.Engine.Labels[label], ", ") {
		kind, text, _ := strings.Cut(text, " ")
		prefix, device, _ := strings.Cut(text, " ")
		if p, err := netip.ParsePrefix(prefix); err == nil && p.Addr().Is4() && p.Bits() >= widest {
			all = append(all, Range{Kind: Kind(kind), Prefix: p.Masked(), Device: device})
		}
	}
	if a, err := netip.ParseAddr(n.DataAddr); err == nil && a.Is4() {
		all = append(all, Single(Address, a, ""))
	}
	return all
}

// Conflict names a range that overlaps with the subnet, and its node. It returns "" if there is none.
func Conflict(snap *cluster.Snapshot, subnet netip.Prefix) string {
	for n := range snap.Nodes() {
		if found := Overlapping(Of(n), subnet); len(found) > 0 {
			return fmt.Sprintf("%v of node %s", found[0], n.Name())
		}
	}
	return ""
}
