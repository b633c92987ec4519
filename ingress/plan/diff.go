package plan

import (
	"cmp"
	"net/netip"
	"slices"
)

// This file compares two desired kernel states, so that a node applies only the difference. State and Table in state.go
// explain the fields, such as Held and Guarded. A slot here is an index in a port's list of backends, not the slot of a
// task.

// Diff has the changes from one State to another. Make additions before removals, so that the network works at every
// moment.
type Diff struct {
	Overlays  Change[Overlay]
	Forwards  Change[Forward]
	Neighbors Change[Neighbor]
	Routes    Change[Route]
	Rules     Change[Rule]
	Sysctls   Change[Sysctl]
	Addresses Change[Address]
	Table     TableDiff
}

// Change has what to add and what to remove, sorted.
type Change[T comparable] struct {
	Add, Del []T
}

// Empty reports whether there are no changes.
func (c Change[T]) Empty() bool { return len(c.Add) == 0 && len(c.Del) == 0 }

// TableDiff has the changes from one Table to another.
type TableDiff struct {
	// Rebuild is set if the rules themselves differ. The table must then be made anew, and the other fields are not
	// used.
	Rebuild  bool
	Guarded  Change[string]
	Bridges  Change[string]
	Inside   Change[netip.Prefix]
	Loops    Change[Loop]
	Peers    Change[PeerMark]
	Members  Change[netip.Addr]
	VNIs     Change[uint32]
	Entries  Change[Entry]
	Exempt   Change[Loop]
	Held     Change[PortKey]
	NotHeld  Change[Loop]
	Ports    []PortChange
	Virtuals []PortChange
}

// PortChange changes one published port or virtual IP.
type PortChange struct {
	PortKey
	// New is set for a new port, Gone for a removed one.
	New, Gone bool
	// Before and After are the numbers of slots.
	Before, After int
	// Set has the slots to fill. Slots from After on must be emptied; Cut has their contents, beginning with slot
	// After.
	Set []Slot
	Cut []netip.AddrPort
	// BySource is that of the new Port. Rebalanced is set if the old Port had the other value.
	BySource, Rebalanced bool
}

// Slot is one slot of a port, with its new and its old backend. From is invalid if the slot was empty.
type Slot struct {
	Index    int
	To, From netip.AddrPort
}

// Empty reports whether there are no changes.
func (d TableDiff) Empty() bool {
	return !d.Rebuild && d.Guarded.Empty() && d.Inside.Empty() && d.Loops.Empty() && d.Peers.Empty() &&
		d.Bridges.Empty() && d.Entries.Empty() && d.Members.Empty() && d.VNIs.Empty() &&
		d.Exempt.Empty() && d.Held.Empty() && d.NotHeld.Empty() && len(d.Ports) == 0 && len(d.Virtuals) == 0
}

// Empty reports whether there are no changes.
func (d Diff) Empty() bool {
	return d.Overlays.Empty() && d.Forwards.Empty() && d.Neighbors.Empty() && d.Routes.Empty() && d.Rules.Empty() &&
		d.Sysctls.Empty() && d.Addresses.Empty() && d.Table.Empty()
}

// Compare returns the changes from one State to another. Both must be sorted and without duplicates, as Build
// returns them.
func Compare(from, to State) Diff {
	return Diff{
		Overlays:  change(from.Overlays, to.Overlays, compareOverlay),
		Forwards:  change(from.Forwards, to.Forwards, compareForward),
		Neighbors: change(from.Neighbors, to.Neighbors, compareNeighbor),
		Routes:    change(from.Routes, to.Routes, compareRoute),
		Rules:     change(from.Rules, to.Rules, compareRule),
		Sysctls:   change(from.Sysctls, to.Sysctls, compareSysctl),
		Addresses: change(from.Addresses, to.Addresses, compareAddress),
		Table:     CompareTables(from.Table, to.Table),
	}
}

// CompareTables returns the changes from one nftables table to another.
func CompareTables(from, to Table) TableDiff {
	if from.Base != to.Base {
		return TableDiff{Rebuild: true}
	}
	return TableDiff{
		Guarded: change(from.Guarded, to.Guarded, cmp.Compare[string]),
		Bridges: change(from.Bridges, to.Bridges, cmp.Compare[string]),
		Inside:  change(from.Inside, to.Inside, comparePrefix),
		Loops:   change(from.Loops, to.Loops, compareLoop),
		Peers:   change(from.Peers, to.Peers, comparePeer),
		Members: change(from.Members, to.Members, compareAddr),
		VNIs:    change(from.VNIs, to.VNIs, cmp.Compare[uint32]),
		Entries: change(from.Entries, to.Entries, compareEntry),

		Exempt:   change(from.Exempt, to.Exempt, compareLoop),
		Held:     change(from.Held, to.Held, comparePortKey),
		NotHeld:  change(from.NotHeld, to.NotHeld, compareLoop),
		Ports:    changePorts(from.Ports, to.Ports),
		Virtuals: changePorts(from.Virtuals, to.Virtuals),
	}
}

func changePorts(from, to []Port) (changes []PortChange) {
	i, j := 0, 0
	for i < len(from) || j < len(to) {
		switch {
		case j == len(to) || i < len(from) && ComparePorts(from[i], to[j]) < 0:
			p := from[i]
			changes = append(changes,
				PortChange{PortKey: p.PortKey, Gone: true, Before: len(p.Backends), Cut: p.Backends})
			i++
		case i == len(from) || ComparePorts(from[i], to[j]) > 0:
			c := compareSlots(nil, to[j].Backends)
			c.PortKey, c.New, c.BySource = to[j].PortKey, true, to[j].BySource
			changes = append(changes, c)
			j++
		default:
			c := compareSlots(from[i].Backends, to[j].Backends)
			c.PortKey, c.BySource, c.Rebalanced = to[j].PortKey, to[j].BySource, from[i].BySource != to[j].BySource
			if len(c.Set) > 0 || c.Before != c.After || c.Rebalanced {
				changes = append(changes, c)
			}
			i, j = i+1, j+1
		}
	}
	return changes
}

func compareSlots(from, to []netip.AddrPort) PortChange {
	c := PortChange{Before: len(from), After: len(to)}
	for i, a := range to {
		var old netip.AddrPort
		if i < len(from) {
			old = from[i]
		}
		if old != a {
			c.Set = append(c.Set, Slot{Index: i, To: a, From: old})
		}
	}
	if len(from) > len(to) {
		c.Cut = from[len(to):]
	}
	return c
}

// sameSlice reports whether two lists are the same in memory. Successive States share the lists that have not changed.
func sameSlice[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// change compares two sorted lists.
func change[T comparable](from, to []T, compare func(T, T) int) Change[T] {
	var c Change[T]
	if sameSlice(from, to) {
		return c
	}
	i, j := 0, 0
	for i < len(from) || j < len(to) {
		switch {
		case j == len(to):
			c.Del = append(c.Del, from[i:]...)
			i = len(from)
		case i == len(from):
			c.Add = append(c.Add, to[j:]...)
			j = len(to)
		case from[i] == to[j]:
			i, j = i+1, j+1
		default:
			switch n := compare(from[i], to[j]); {
			case n < 0:
				c.Del = append(c.Del, from[i])
				i++
			case n > 0:
				c.Add = append(c.Add, to[j])
				j++
			default: // the same key with other values
				c.Del = append(c.Del, from[i])
				c.Add = append(c.Add, to[j])
				i, j = i+1, j+1
			}
		}
	}
	return c
}

// Sort sorts all lists as Compare needs them, and removes duplicates.
func (o *State) Sort() {
	o.Overlays = sorted(o.Overlays, compareOverlay)
	o.Forwards = sorted(o.Forwards, compareForward)
	o.Neighbors = sorted(o.Neighbors, compareNeighbor)
	o.Routes = sorted(o.Routes, compareRoute)
	o.Rules = sorted(o.Rules, compareRule)
	o.Sysctls = sorted(o.Sysctls, compareSysctl)
	o.Addresses = sorted(o.Addresses, compareAddress)
	o.Backends = sorted(o.Backends, compareAddr)
	o.Table.Normalize()
}

// Normalize sorts a table from another source, such as the kernel. The slots of ports keep their order.
func (t *Table) Normalize() {
	t.Guarded = sorted(t.Guarded, cmp.Compare[string])
	t.Bridges = sorted(t.Bridges, cmp.Compare[string])
	t.Inside = sorted(t.Inside, comparePrefix)
	t.Loops = sorted(t.Loops, compareLoop)
	t.Peers = sorted(t.Peers, comparePeer)
	t.Members = sorted(t.Members, compareAddr)
	t.Exempt = sorted(t.Exempt, compareLoop)
	t.VNIs = sorted(t.VNIs, cmp.Compare[uint32])
	t.Entries = sorted(t.Entries, compareEntry)
	t.Held = sorted(t.Held, comparePortKey)
	t.NotHeld = sorted(t.NotHeld, compareLoop)
	slices.SortFunc(t.Ports, ComparePorts)
	slices.SortFunc(t.Virtuals, ComparePorts)
}

func sorted[T comparable](s []T, compare func(T, T) int) []T {
	slices.SortFunc(s, compare)
	return slices.Compact(s)
}

func compareOverlay(a, b Overlay) int { return cmp.Compare(a.Device, b.Device) }

func compareForward(a, b Forward) int {
	return cmp.Or(cmp.Compare(a.Device, b.Device), slices.Compare(a.MAC[:], b.MAC[:]), a.Peer.Compare(b.Peer))
}

func compareNeighbor(a, b Neighbor) int {
	return cmp.Or(cmp.Compare(a.Device, b.Device), compareAddr(a.Addr, b.Addr))
}

func compareRoute(a, b Route) int {
	if n := cmp.Compare(a.Table, b.Table); n != 0 {
		return n
	}
	return comparePrefix(a.Dst, b.Dst)
}

func compareRule(a, b Rule) int {
	return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(a.Mark, b.Mark), cmp.Compare(a.Mask, b.Mask))
}

func compareSysctl(a, b Sysctl) int { return cmp.Compare(a.Key, b.Key) }

func compareAddress(a, b Address) int {
	return cmp.Or(cmp.Compare(a.Device, b.Device), compareAddr(a.Addr, b.Addr))
}

func compareLoop(a, b Loop) int {
	if n := compareAddr(a.Dst, b.Dst); n != 0 {
		return n
	}
	return compareAddr(a.Src, b.Src)
}

// compareAddr compares IPv4 addresses as numbers, which is faster.
func compareAddr(a, b netip.Addr) int {
	if !a.Is4() || !b.Is4() {
		return a.Compare(b)
	}
	x, y := a.As4(), b.As4()
	return cmp.Compare(number(x), number(y))
}

func number(b [4]byte) uint32 {
	return uint32(b[0])<<24 | uint32(b[1])<<16 | uint32(b[2])<<8 | uint32(b[3])
}

func compareEntry(a, b Entry) int { return cmp.Compare(a.Mark, b.Mark) }

func comparePeer(a, b PeerMark) int {
	return cmp.Or(cmp.Compare(a.Device, b.Device), slices.Compare(a.MAC[:], b.MAC[:]))
}

// ComparePorts orders the ports, or the virtual IPs, of a Table.
func ComparePorts(a, b Port) int { return comparePortKey(a.PortKey, b.PortKey) }

func comparePortKey(a, b PortKey) int {
	return cmp.Or(compareAddr(a.Virtual, b.Virtual), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port),
		compareAddr(a.Addr, b.Addr))
}

func comparePrefix(a, b netip.Prefix) int {
	if n := compareAddr(a.Addr(), b.Addr()); n != 0 {
		return n
	}
	return cmp.Compare(a.Bits(), b.Bits())
}
