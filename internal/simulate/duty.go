package simulate

import "time"

// This file lets a World, a simulated cluster in virtual time, run the leader's background loops. A pass is one run of
// the orchestrator, and a world has settled when nothing more is under way.

// A Duty is work that a leader does beside the orchestrator's passes, such as starting jobs on their schedule. A world
// has none unless it is given one, so that a dry run shows the effects of its own change only.
type Duty interface {
	// Look commits what is due. It is called whenever the orchestrator has nothing left to do, and at the time that it
	// has returned, which is zero for never. A world does not count as settled while the duty is busy.
	Look(*World) (again time.Time, busy bool, err error)
	// Clone returns an independent copy.
	Clone() Duty
	// Reset forgets what a new leader would not know.
	Reset()
}

// duty is a world's Duty with its last result.
type duty struct {
	work  Duty
	again time.Time
	busy  bool
}

func (d duty) clone() duty {
	if d.work != nil {
		d.work = d.work.Clone()
	}
	return d
}

func (d duty) reset() {
	if d.work != nil {
		d.work.Reset()
	}
}

// SetDuty gives the world's leaders a duty, in place of the one that they had.
func (w *World) SetDuty(d Duty) { w.duty, w.passDue = duty{work: d}, true }

// doDuty lets the duty look at the world, unless the orchestrator is still at work.
func (w *World) doDuty() {
	d := &w.duty
	if d.work == nil || w.passDue {
		return
	}
	var err error
	if d.again, d.busy, err = d.work.Look(w); err != nil {
		w.frame.Err = err
	}
	if !d.again.After(w.now) {
		d.again, d.busy = time.Time{}, false
	}
}

// Silent returns the ids of the unreachable nodes: those that are powered off or partitioned. The caller must not
// change the map.
func (w *World) Silent() map[string]bool { return w.unreachable }
