package simulate

import (
	"cmp"
	"maps"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/tidwall/btree"
)

// This file is the simulator's queue of future events in virtual time. Ties are broken by kind and id, so that a
// simulation is deterministic.

// timerKind says what happens when a timer expires. Timers of the same time expire in this order.
type timerKind uint8

const (
	election   timerKind = iota // a manager becomes the leader
	nodeStatus                  // the leader notices that a node is unreachable, or back
	taskReport                  // a task reports its next state
)

type timerKey struct {
	kind timerKind
	id   string
}

type timer struct {
	timerKey
	at time.Time
	// state is the state that a task is going to report.
	state swarm.TaskState
}

// timers has at most one timer for each key. They are plain values, so that a world can be copied.
type timers struct {
	byTime *btree.BTreeG[*timer]
	byKey  map[timerKey]*timer
}

func newTimers() timers {
	less := func(a, b *timer) bool {
		return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.kind, b.kind), cmp.Compare(a.id, b.id)) < 0
	}
	return timers{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true}), make(map[timerKey]*timer)}
}

func (ts timers) clone() timers { return timers{ts.byTime.Copy(), maps.Clone(ts.byKey)} }

func (ts timers) set(t timer) {
	ts.stop(t.timerKey)
	ts.byKey[t.timerKey] = &t
	ts.byTime.Set(&t)
}

func (ts timers) stop(key timerKey) {
	if t := ts.byKey[key]; t != nil {
		delete(ts.byKey, key)
		ts.byTime.Delete(t)
	}
}

// first returns the earliest timer, nil if there is none.
func (ts timers) first() *timer {
	t, _ := ts.byTime.Min()
	return t
}
