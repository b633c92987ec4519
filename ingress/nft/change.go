package nft

import (
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/userdata"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file turns a plan.TableDiff into the operations of one nftables transaction. Each published port or virtual IP
// has a chain, and a map from slots (indexes, not the slots of tasks) to backends. A dispatch map leads to that chain.
// All other data is in shared sets; plan.Table explains each, such as Held and Guarded.

// rebuild makes the tables anew. It deletes and creates them in one transaction, so that no packet sees an empty
// table and connections stay translated.
func (t *Table) rebuild(conn *nftables.Conn, want plan.Table) error {
	for _, own := range t.tables() {
		conn.AddTable(own)
		conn.DelTable(own)
		conn.AddTable(own)
	}
	for _, s := range t.sets() {
		if err := conn.AddSet(s, nil); err != nil {
			return fmt.Errorf("create nftables set %s: %w", s.Name, err)
		}
	}
	for _, c := range t.chains(want.Base) {
		conn.AddChain(c.chain)
		for _, r := range c.rules {
			addRule(conn, c.chain, r)
		}
	}
	if t.zones {
		conn.AddChain(t.zoneChain()) // the library cannot encode its rule, see zoneRule
	}
	return t.change(conn, plan.CompareTables(plan.Table{Base: want.Base}, want))
}

func addRule(conn *nftables.Conn, c *nftables.Chain, r rule) {
	conn.AddRule(&nftables.Rule{Table: c.Table, Chain: c, Exprs: r.exprs,
		UserData: userdata.AppendString(nil, userdata.TypeComment, r.comment)})
}

func (t *Table) change(conn *nftables.Conn, d plan.TableDiff) error {
	b := batch{family: t.family}
	collect(&b, setEntries, d.Entries, one(entryElement))
	collect(&b, setGuarded, d.Guarded, one(guardedElement))
	collect(&b, setBridges, d.Bridges, one(bridgeElement))
	collect(&b, setInside, d.Inside, prefixElements)
	collect(&b, setLoops, d.Loops, one(loopElement))
	collect(&b, setPeers, d.Peers, one(peerElement))
	collect(&b, setMembers, d.Members, one(addressElement))
	collect(&b, setExempt, d.Exempt, one(loopElement))
	if t.bridges {
		collect(&b, setExemptBridged, d.Exempt, one(loopElement))
	}
	collect(&b, setNotHeld, d.NotHeld, one(loopElement))
	for _, k := range d.Held.Del {
		b.del(heldSet(k), keyElement(k))
	}
	for _, k := range d.Held.Add {
		b.add(heldSet(k), keyElement(k))
	}
	collect(&b, setVNIs, d.VNIs, one(vniElement))
	for _, p := range slices.Concat(d.Ports, d.Virtuals) {
		if err := t.changePort(conn, &b, p); err != nil {
			return fmt.Errorf("change the rules of port %s: %w", p.PortKey, err)
		}
	}
	return b.write(conn)
}

// changePort adds the change of one published port or virtual IP to the batch. A port without backends has no
// chain. It is only in the set of ports that refuse connections.
func (t *Table) changePort(conn *nftables.Conn, b *batch, p plan.PortChange) error {
	dispatch, all := setDispatch, []string{setPublished}
	if p.Addr.IsValid() {
		dispatch, all = setBoundDispatch, []string{setBound}
	}
	if p.Virtual.IsValid() {
		dispatch, all = setVirtualDispatch, []string{setVirtuals}
		if t.bridges {
			all = append(all, setVirtualsBridged)
		}
	}
	for _, set := range all {
		switch {
		case p.New:
			b.add(set, keyElement(p.PortKey))
		case p.Gone:
			b.del(set, keyElement(p.PortKey))
		}
	}
	chain, slots := t.portChain(p.PortKey), t.portMap(p.PortKey)
	if p.Before > 0 && p.After == 0 {
		b.del(dispatch, dispatchElement(p.PortKey))
		b.last = append(b.last, func(c *nftables.Conn) {
			c.FlushChain(chain)
			c.DelChain(chain)
			c.DelSet(slots)
		})
		return nil
	}
	var add, del []nftables.SetElement
	for _, s := range p.Set {
		if s.From.IsValid() {
			del = append(del, slotElement(s.Index, s.From))
		}
		add = append(add, slotElement(s.Index, s.To))
	}
	for i, a := range p.Cut {
		del = append(del, slotElement(p.After+i, a))
	}
	if p.Before == 0 && p.After > 0 {
		conn.AddChain(chain)
		if err := conn.AddSet(slots, nil); err != nil {
			return err
		}
		b.add(dispatch, dispatchElement(p.PortKey))
	}
	if err := inParts(conn.SetDeleteElements, slots, del); err != nil {
		return err
	}
	if err := inParts(conn.SetAddElements, slots, add); err != nil {
		return err
	}
	if p.Before != p.After || p.Rebalanced {
		conn.FlushChain(chain)
		for _, r := range t.slotRules(p.PortKey, p.After, p.BySource) {
			addRule(conn, chain, r)
		}
	}
	return nil
}

// batch collects the elements of the shared sets, so that they need few messages.
type batch struct {
	*family
	names   []string
	adds    map[string][]nftables.SetElement
	deletes map[string][]nftables.SetElement
	last    []func(*nftables.Conn) // deletions of chains and maps
}

func (b *batch) trackSet(set string) {
	if b.adds == nil {
		b.adds, b.deletes = map[string][]nftables.SetElement{}, map[string][]nftables.SetElement{}
	}
	if !slices.Contains(b.names, set) {
		b.names = append(b.names, set)
	}
}

func (b *batch) add(set string, e ...nftables.SetElement) {
	b.trackSet(set)
	b.adds[set] = append(b.adds[set], e...)
}

func (b *batch) del(set string, e ...nftables.SetElement) {
	b.trackSet(set)
	b.deletes[set] = append(b.deletes[set], e...)
}

func collect[T comparable](b *batch, set string, c plan.Change[T], elements func(T) []nftables.SetElement) {
	for _, v := range c.Del {
		b.del(set, elements(v)...)
	}
	for _, v := range c.Add {
		b.add(set, elements(v)...)
	}
}

func one[T any](element func(T) nftables.SetElement) func(T) []nftables.SetElement {
	return func(v T) []nftables.SetElement { return []nftables.SetElement{element(v)} }
}

// write deletes elements before it adds others, because a changed element is both deleted and added. It deletes
// chains last, when nothing refers to them.
func (b *batch) write(c *nftables.Conn) error {
	for _, name := range b.names {
		if err := inParts(c.SetDeleteElements, b.sharedSet(name), b.deletes[name]); err != nil {
			return fmt.Errorf("delete elements of nftables set %s: %w", name, err)
		}
		if err := inParts(c.SetAddElements, b.sharedSet(name), b.adds[name]); err != nil {
			return fmt.Errorf("add elements to nftables set %s: %w", name, err)
		}
	}
	for _, f := range b.last {
		f(c)
	}
	return nil
}

// elementsPerMessage keeps a list of elements below 64 KiB, the limit of a netlink attribute.
const elementsPerMessage = 500

func inParts(send func(*nftables.Set, []nftables.SetElement) error, s *nftables.Set, all []nftables.SetElement) error {
	for part := range slices.Chunk(all, elementsPerMessage) {
		if err := send(s, part); err != nil {
			return err
		}
	}
	return nil
}
