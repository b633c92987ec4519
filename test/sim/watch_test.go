package sim

import (
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// checkWatch watches a manager's store while it runs: every change of every object comes once and in order, also after
// a watch that was too slow.
func (c *invariants) checkWatch(p *managerProcess) {
	slow := c.w.random(2000 + uint64(p.h.i))
	c.followers.Go(func() {
		last := uint64(0)
		for {
			watch := p.store.Watch(64)
			if watch.Start.Index() < last {
				c.w.violation("watch: %s begins at index %d, after events up to %d", p.h, watch.Start.Index(), last)
			}
			last = watch.Start.Index()
			have := map[string]uint64{}
			for _, k := range watchedKinds() {
				for o := range watch.Start.Objects(k) {
					have[k.String()+o.ObjectID()] = o.ObjectMeta().Version.Index
					c.rememberTask(o)
				}
			}
			for batch := range watch.Events() {
				for _, ev := range batch {
					last = c.checkEvent(p.h, have, last, ev)
				}
				if slow.IntN(200) == 0 {
					time.Sleep(3 * time.Second)
				}
			}
			if err := watch.Err(); err != nil && p.ctx.Err() == nil && p.running() {
				c.w.trace("%s: watch ended: %v", p.h, err)
			} else {
				c.compareWithTables(p, have, last)
				watch.Close()
				return
			}
			watch.Close()
		}
	})
}

// running reports whether the manager's store still works.
func (p *managerProcess) running() bool {
	select {
	case <-p.done:
		return false
	default:
		watch := p.store.Watch(1)
		defer watch.Close()
		return watch.Err() == nil
	}
}

func (c *invariants) rememberTask(o cluster.Object) {
	if t, ok := o.(*cluster.Task); ok {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.tasks[t.ID] = t
	}
}

// checkEvent checks one event against the events before it.
func (c *invariants) checkEvent(h *host, have map[string]uint64, last uint64, ev cluster.Event) uint64 {
	key := ev.Kind.String() + ev.ID()
	before, known := have[key]
	switch {
	case ev.Index < last:
		c.w.violation("watch: %s tells of index %d after %d", h, ev.Index, last)
	case (ev.Old != nil) != known:
		c.w.violation("watch: %s tells of %s of %s at %d, known before: %v", h, ev.Action, key, ev.Index, known)
	case ev.Old != nil && ev.Old.ObjectMeta().Version.Index != before:
		c.w.violation("watch: %s has missed a change of %s: version %d follows %d", h, key,
			ev.Old.ObjectMeta().Version.Index, before)
	}
	if ev.New == nil {
		delete(have, key)
	} else {
		have[key] = ev.New.ObjectMeta().Version.Index
		c.rememberTask(ev.New)
	}
	return ev.Index
}

// compareWithTables compares the result of the events with the tables when no more events come.
func (c *invariants) compareWithTables(p *managerProcess, have map[string]uint64, last uint64) {
	snap := p.store.Snapshot()
	if snap.Index() != last { // the store was killed between applying entries and publishing them
		return
	}
	n := 0
	for _, k := range watchedKinds() {
		for o := range snap.Objects(k) {
			n++
			if have[k.String()+o.ObjectID()] != o.ObjectMeta().Version.Index {
				c.w.violation("watch: %s: the events lead to a different %s %s than in the tables", p.h, k, o.ObjectID())
			}
		}
	}
	if n != len(have) {
		c.w.violation("watch: %s: the events lead to %d objects, the tables have %d", p.h, len(have), n)
	}
}

// watchedKinds returns the kinds whose changes are events.
func watchedKinds() []cluster.Kind {
	return slices.DeleteFunc(cluster.Kinds(), func(k cluster.Kind) bool {
		return k == cluster.KindAccess || k == cluster.KindBaseline
	})
}
