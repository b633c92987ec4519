package cluster

import (
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// This file is the state machine behind the Raft log: in-memory tables of all objects, to which every manager applies
// the same transactions. The tables are copy-on-write B-trees, which makes snapshots cheap.

// Event is one change of one object. Events are in the order in which the changes were applied. Old is nil for a new
// object, New for a removed one. A patch is reported as Update, if it changed something.
type Event struct {
	Action Action
	Kind   Kind
	Old    Object
	New    Object
	// Index is the log index of the transaction.
	Index uint64
}

// ID returns the id of the object.
func (e Event) ID() string {
	if e.New != nil {
		return e.New.ObjectID()
	}
	return e.Old.ObjectID()
}

// table has the objects of one kind by id, and by folded name if names are unique.
type table struct {
	byID   objectMap
	byName objectMap
	// modified is the log index of the last change of the table.
	modified uint64
}

// tables has all tables and the secondary indexes.
type tables struct {
	kinds     [kindEnd]table
	byService taskIndex
	byNode    taskIndex
	index     uint64
	// memory is no part of the replicated state, see memory.go.
	memory *Memory
}

// State has the tables as they can be changed. It has one owner: Apply, Restore and Snapshot must not be called
// concurrently. Its snapshots may be read from any goroutine.
type State struct {
	t tables
	// snap is the snapshot of the present state, nil if it must be made.
	snap *Snapshot
}

// NewState returns empty tables at index 0.
func NewState() *State {
	s := &State{}
	for k := range s.t.kinds {
		s.t.kinds[k] = table{byID: newObjectMap(), byName: newObjectMap()}
	}
	s.t.byService = newTaskIndex(lessByService)
	s.t.byNode = newTaskIndex(lessByNode)
	return s
}

func lessByService(a, b *Task) bool {
	if c := strings.Compare(a.ServiceID, b.ServiceID); c != 0 {
		return c < 0
	}
	if a.Slot != b.Slot {
		return a.Slot < b.Slot
	}
	return a.ID < b.ID
}

func lessByNode(a, b *Task) bool {
	if c := strings.Compare(a.NodeID, b.NodeID); c != 0 {
		return c < 0
	}
	return a.ID < b.ID
}

// Index returns the log index of the last applied transaction.
func (s *State) Index() uint64 { return s.t.index }

// Snapshot returns an immutable view of the present state. It costs O(1).
func (s *State) Snapshot() *Snapshot {
	if s.snap == nil {
		c := s.t
		for k := range c.kinds {
			c.kinds[k].byID = s.t.kinds[k].byID.Copy()
			c.kinds[k].byName = s.t.kinds[k].byName.Copy()
		}
		c.byService = s.t.byService.Copy()
		c.byNode = s.t.byNode.Copy()
		s.snap = &Snapshot{t: c}
	}
	return s.snap
}

// Apply applies txn at the log index, completely or not at all, and returns the changes in order. The error is a
// *TxnError. A refused transaction leaves the tables as they were but advances Index, and every manager refuses it in
// the same way.
func (s *State) Apply(txn *Txn, index uint64) ([]Event, error) {
	s.t.index, s.snap = index, nil
	for _, g := range txn.Guards {
		if g.Kind > 0 && g.Kind < kindEnd && s.t.kinds[g.Kind].modified > g.Index {
			return nil, &TxnError{Kind: g.Kind, Err: ErrGuard}
		}
	}
	events := make([]Event, 0, len(txn.Changes))
	for i := range txn.Changes {
		ev, err := s.change(&txn.Changes[i], txn, index)
		if err != nil {
			for j := len(events) - 1; j >= 0; j-- {
				s.put(events[j].New, events[j].Old)
			}
			return nil, err
		}
		if ev.Action != 0 {
			events = append(events, ev)
		}
	}
	// Audit records and baselines must wake nobody.
	events = slices.DeleteFunc(events, func(e Event) bool { return e.Kind == KindAccess || e.Kind == KindBaseline })
	for i := range events {
		s.t.kinds[events[i].Kind].modified = index
	}
	return events, nil
}

// change applies one change. The event has a zero action if nothing changed.
func (s *State) change(c *Change, txn *Txn, index uint64) (Event, error) {
	if c.Kind == 0 || c.Kind >= kindEnd {
		return Event{}, &TxnError{Kind: c.Kind, ID: c.ID, Err: ErrNotExist}
	}
	tab := &s.t.kinds[c.Kind]
	old, exists := tab.byID.Get(c.ID)
	fail := func(err error) (Event, error) {
		e := &TxnError{Kind: c.Kind, ID: c.ID, Err: err}
		if c.Object != nil {
			e.Name = c.Object.ObjectName()
		} else if exists {
			e.Name = old.ObjectName()
		}
		return Event{}, e
	}
	var next Object
	switch c.Action {
	case Create:
		if exists {
			return fail(ErrExists)
		}
		next = txn.take(c.Object, nil)
		next.stamp(metaAt(index, txn.Time, txn.Time))
	case Update:
		if !exists {
			return fail(ErrNotExist)
		}
		if c.Version != 0 && old.ObjectMeta().Version.Index != c.Version {
			return fail(ErrOutOfSequence)
		}
		next = txn.take(c.Object, old)
		next.stamp(metaAt(index, old.ObjectMeta().CreatedAt, txn.Time))
	case Remove:
		if !exists {
			if c.Version == 0 {
				return Event{}, nil
			}
			return fail(ErrNotExist)
		}
		if c.Version != 0 && old.ObjectMeta().Version.Index != c.Version {
			return fail(ErrOutOfSequence)
		}
	case Patch:
		if !exists {
			return Event{}, nil
		}
		next = patched(old, c, txn.Time)
		if next == old {
			return Event{}, nil
		}
		next.stamp(metaAt(index, old.ObjectMeta().CreatedAt, txn.Time))
	}
	if next != nil {
		if name := next.ObjectName(); name != "" {
			if other, taken := tab.byName.Get(foldName(name)); taken && other.ObjectID() != c.ID {
				return fail(ErrNameConflict)
			}
		}
	}
	s.put(old, next)
	ev := Event{Action: c.Action, Kind: c.Kind, Old: old, New: next, Index: index}
	if c.Action == Patch {
		ev.Action = Update
	}
	return ev, nil
}

func metaAt(index uint64, created, updated time.Time) swarm.Meta {
	return swarm.Meta{Version: swarm.Version{Index: index}, CreatedAt: created, UpdatedAt: updated}
}

// take returns the object to store in place of old: o itself if the transaction owns it, otherwise a copy.
func (t *Txn) take(o, old Object) Object {
	if _, task := o.(*Task); task && t.OwnTasks && o != old {
		return o
	}
	return o.copied()
}

// patched returns a copy of old with the patch merged in at the time now, or old itself if the patch changes nothing.
func patched(old Object, c *Change, now time.Time) Object {
	switch o := old.(type) {
	case *Task:
		if c.Task != nil {
			if t := c.Task.apply(o); t != o {
				return t
			}
		}
	case *Node:
		if c.Node != nil {
			return c.Node.apply(o, now)
		}
	}
	return old
}

// put replaces old with next in the table and in every index. Either may be nil.
func (s *State) put(old, next Object) {
	ref := next
	if ref == nil {
		ref = old
	}
	tab := &s.t.kinds[ref.Kind()]
	if old != nil {
		if name := old.ObjectName(); name != "" && (next == nil || foldName(name) != foldName(next.ObjectName())) {
			tab.byName.Delete(foldName(name))
		}
		if t, ok := old.(*Task); ok {
			s.unindex(t, next)
		}
	}
	if next == nil {
		tab.byID.Delete(old.ObjectID())
		return
	}
	tab.byID.Set(next.ObjectID(), next)
	if name := next.ObjectName(); name != "" {
		tab.byName.Set(foldName(name), next)
	}
	if t, ok := next.(*Task); ok {
		s.t.byService.Set(t)
		if t.NodeID != "" {
			s.t.byNode.Set(t)
		}
	}
}

// unindex removes a task from the indexes in which the next version does not overwrite it.
func (s *State) unindex(t *Task, next Object) {
	n, _ := next.(*Task)
	if n == nil || n.ServiceID != t.ServiceID || n.Slot != t.Slot {
		s.t.byService.Delete(t)
	}
	if t.NodeID != "" && (n == nil || n.NodeID != t.NodeID) {
		s.t.byNode.Delete(t)
	}
}

// Restore stores an object with its own version and times. It is for loading a snapshot into empty tables.
func (s *State) Restore(o Object) {
	s.snap = nil
	old, _ := s.t.kinds[o.Kind()].byID.Get(o.ObjectID())
	s.put(old, o)
}

// RestoreIndex ends a restore. It sets the log index of the tables and the index at which each kind last changed
// ([Snapshot.Modified]). Guards depend on these, so a restored manager must have the same values as the others.
func (s *State) RestoreIndex(index uint64, modified map[Kind]uint64) {
	s.snap, s.t.index = nil, index
	for k := range s.t.kinds {
		s.t.kinds[k].modified = modified[Kind(k)]
	}
}

func foldName(name string) string { return strings.ToLower(name) }
