package orchestrator

import (
	"cmp"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// clock has the time of the present pass, and the times at which later passes are needed.
//
// The times in the store come from the clock of the leader that wrote them. If that clock was ahead of this leader's
// clock, a stored time may be in the future, and a wait counted from it would last too long: by the difference of the
// two clocks. So a wait is counted at the latest from the moment at which this leader first saw the stored time.
type clock struct {
	now    time.Time
	timers timers
	// stopTimeout is [Options.StopTimeout].
	stopTimeout time.Duration
	// futureTimes has the stored times that were in the future when the planner first saw them, and when that was.
	futureTimes map[int64]time.Time
}

// setTime gives the planner the time of the pass that begins.
func (p *Planner) setTime(snap *cluster.Snapshot, now time.Time) {
	if wallclock.SetBack(p.clock.now, now) {
		p.Reset(snap) // the timers were set by the old clock
	}
	p.clock.now = now
	if p.firstPass {
		p.clampOrphanTimers()
	}
}

// maxFutureTimes limits how many such times are remembered.
const maxFutureTimes = 10_000

// clampTime returns a stored time for counting a wait from. If the time was in the future when this leader first saw
// it, clampTime returns that moment instead. It goes on to do so when the stored time has passed, so that a wait does
// not start again.
func (c *clock) clampTime(at time.Time) time.Time {
	if met, known := c.futureTimes[at.UnixNano()]; known {
		return met
	}
	if !at.After(c.now) {
		return at
	}
	if c.futureTimes == nil || len(c.futureTimes) >= maxFutureTimes {
		c.futureTimes = make(map[int64]time.Time)
	}
	c.futureTimes[at.UnixNano()] = c.now
	return c.now
}

// clamped is clampTime for use between passes, when the present time is not known.
func (c *clock) clamped(at time.Time) time.Time { return cmp.Or(c.futureTimes[at.UnixNano()], at) }

// startTime returns when a task may start: its StartAfter by this leader's clock.
func (c *clock) startTime(t *cluster.Task) time.Time {
	if t.CreatedAt.IsZero() || t.StartAfter.IsZero() {
		return t.StartAfter // created in this pass, or starts at once
	}
	return c.clampTime(t.CreatedAt).Add(t.StartAfter.Sub(t.CreatedAt))
}

// earlier returns the earlier of two times. A zero time stands for never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() {
		return b
	}
	if !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
