package nft

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file reads the mesh's nftables tables back from the kernel into a plan.Table, so that drift can be repaired and
// a restarted daemon changes only what differs. Rules are compared by their comments and lengths. plan.Table explains
// the sets, such as Held and Guarded. A slot is an index in a port's map of backends.

// hintBadEntry follows the error about an element that this version does not write.
const hintBadEntry = "; to fix this, delete the tables named " + TableName + " that 'nft list tables' shows, " +
	"and miniswarm creates them again"

// read returns the kernel's table. intact is false if there is no table, or if its rules differ from those that this
// version writes.
func (t *Table) read(ctx context.Context, base plan.Base) (_ plan.Table, intact bool, err error) {
	have := plan.Table{Base: base}
	exists := map[string]bool{}
	for _, own := range t.tables() {
		if ok, err := t.has(own); err != nil || !ok {
			return have, false, err
		}
		sets, err := t.conn.GetSets(own)
		if err != nil {
			return have, false, err
		}
		for _, s := range sets {
			exists[s.Name] = true
		}
	}
	for _, s := range t.sets() {
		if !exists[s.Name] {
			return have, false, nil
		}
	}
	for _, c := range t.chains(base) {
		if ok, err := t.sameRules(c.chain, c.rules); err != nil || !ok {
			return have, false, err
		}
	}
	if t.zones {
		if ok, err := t.hasZoneRule(); err != nil || !ok {
			return have, false, err
		}
	}
	if err := t.readShared(&have); err != nil {
		return have, false, err
	}
	intact, err = t.readPorts(ctx, &have, exists)
	have.Normalize()
	if intact && err == nil && t.bridges {
		var bridged plan.Table
		err = readSet(t, setExemptBridged, &bridged.Exempt, parseLoop)
		bridged.Normalize()
		intact = slices.Equal(bridged.Exempt, have.Exempt)
	}
	return have, intact, err
}

func (t *Table) sameRules(c *nftables.Chain, want []rule) (bool, error) {
	rules, err := t.conn.GetRules(c.Table, c)
	if err != nil || len(rules) != len(want) {
		return false, err
	}
	for i, r := range rules {
		comment, _ := userdata.GetString(r.UserData, userdata.TypeComment)
		if comment != want[i].comment || countReadable(r.Exprs) != countReadable(want[i].exprs) {
			return false, nil
		}
	}
	return true, nil
}

// countReadable counts the expressions that the library reads back.
func countReadable(exprs []expr.Any) (n int) {
	for _, e := range exprs {
		switch e.(type) {
		case *expr.Dup, *expr.Byteorder:
		default:
			n++
		}
	}
	return n
}

func (t *Table) readShared(have *plan.Table) error {
	if t.family == ipv6 {
		if err := readSet(t, setEntries, &have.Entries, parseEntry); err != nil {
			return err
		}
	}
	device := func(e nftables.SetElement) (string, error) { return parseDevice(e.Key), nil }
	return errors.Join(
		readSet(t, setPeers, &have.Peers, parsePeer),
		readSet(t, setMembers, &have.Members, parseMember),
		readSet(t, setExempt, &have.Exempt, parseLoop),
		readSet(t, setHeldPorts, &have.Held, parsePort),
		readSet(t, setHeldBound, &have.Held, parseBound),
		readSet(t, setHeldVirtuals, &have.Held, parseVirtual),
		readSet(t, setNotHeld, &have.NotHeld, parseLoop),
		readSet(t, setVNIs, &have.VNIs, parseVNI),
		readSet(t, setLoops, &have.Loops, parseLoop),
		readSet(t, setGuarded, &have.Guarded, device),
		readSet(t, setBridges, &have.Bridges, device),
		func() error {
			elements, err := t.conn.GetSetElements(t.sharedSet(setInside))
			if err != nil {
				return fmt.Errorf("read the set named %q: %w", setInside, err)
			}
			if have.Inside, err = parsePrefixes(elements); err != nil {
				return fmt.Errorf("the set named %q has a malformed entry (%w)%s", setInside, err, hintBadEntry)
			}
			return nil
		}(),
	)
}

func readSet[T any](t *Table, set string, into *[]T, parse func(nftables.SetElement) (T, error)) error {
	elements, err := t.conn.GetSetElements(t.sharedSet(set))
	if err != nil {
		return fmt.Errorf("read the set named %q: %w", set, err)
	}
	for _, e := range elements {
		v, err := parse(e)
		if err != nil {
			return fmt.Errorf("the set named %q has a malformed entry (%w)%s", set, err, hintBadEntry)
		}
		*into = append(*into, v)
	}
	return nil
}

// readPorts reads the published ports and virtual IPs. intact is false if their parts contradict each other.
func (t *Table) readPorts(ctx context.Context, have *plan.Table, exists map[string]bool) (intact bool, err error) {
	var published, virtuals, kept, dispatched []plan.PortKey
	if err := errors.Join(
		readSet(t, setPublished, &published, parsePort),
		readSet(t, setDispatch, &dispatched, parsePort),
		readSet(t, setBound, &published, parseBound),
		readSet(t, setBoundDispatch, &dispatched, parseBound),
		readSet(t, setVirtuals, &virtuals, parseVirtual),
		readSet(t, setVirtualDispatch, &dispatched, parseVirtual),
	); err != nil {
		return false, err
	}
	if !t.bridges {
		kept = slices.Clone(virtuals)
	} else if err := readSet(t, setVirtualsBridged, &kept, parseVirtual); err != nil {
		return false, err
	}
	for _, keys := range [2][]plan.PortKey{virtuals, kept} {
		slices.SortFunc(keys, func(a, b plan.PortKey) int { return a.Virtual.Compare(b.Virtual) })
	}
	if !slices.Equal(virtuals, kept) {
		return false, nil
	}
	backends := map[plan.PortKey]plan.Port{}
	for _, k := range dispatched {
		if err := ctx.Err(); err != nil {
			return false, err
		}
		if !exists[portName(k)] {
			return false, nil
		}
		port, ok, err := t.readSlots(k)
		if err != nil || !ok {
			return false, err
		}
		backends[k] = port
	}
	take := func(keys []plan.PortKey) (ports []plan.Port) {
		for _, k := range keys {
			ports = append(ports, plan.Port{PortKey: k, Backends: backends[k].Backends, BySource: backends[k].BySource})
			delete(backends, k)
		}
		return ports
	}
	have.Ports, have.Virtuals = take(published), take(virtuals)
	return len(backends) == 0 && len(exists) == len(t.sets())+len(dispatched), nil
}

func (t *Table) readSlots(k plan.PortKey) (p plan.Port, ok bool, err error) {
	elements, err := t.conn.GetSetElements(t.portMap(k))
	if err != nil {
		return p, false, fmt.Errorf("read the nftables map of port %s: %w", k, err)
	}
	slots := make([]netip.AddrPort, len(elements))
	for _, e := range elements {
		i, a, err := parseSlot(e)
		if err != nil {
			return p, false, fmt.Errorf("the map of port %s has a malformed entry (%w)%s", k, err, hintBadEntry)
		}
		if i >= len(slots) {
			return p, false, nil
		}
		slots[i] = a
	}
	for _, bySource := range []bool{false, true} {
		if same, err := t.sameRules(t.portChain(k), t.slotRules(k, len(slots), bySource)); same || err != nil {
			return plan.Port{PortKey: k, Backends: slots, BySource: bySource}, same && len(slots) > 0, err
		}
	}
	return p, false, nil
}
