package dispatcher

import (
	"sync"
	"time"
)

const (
	// clockSamples is how many heartbeats are used to measure a node's clock. The time that a heartbeat travels makes the
	// clock seem behind, and a stall on either side makes that time long. The best of several samples is close.
	clockSamples = 8
	// steadyClock is how little a sample differs from the one before if neither has waited. It is less than the shortest
	// time between heartbeats.
	steadyClock = 20 * time.Millisecond
	// maxClockOffset is how far a node's clock may differ from the leader's before this is logged. Certificates tolerate
	// an hour (see package identity); logs and events become confusing much earlier.
	maxClockOffset = 2 * time.Second
)

// clockOffset measures clock skew: how far a node's clock is ahead of this machine's clock.
type clockOffset struct {
	mu       sync.Mutex
	samples  [clockSamples]time.Duration // guarded by mu; a ring
	n        int                         // guarded by mu; number of samples taken
	last     time.Duration               // guarded by mu; the latest sample
	tooLarge bool                        // guarded by mu; a too large offset was reported
}

// add takes a sample and returns the measured offset, or 0 before there are enough samples. changed is true when the
// offset has become too large, or acceptable again.
func (c *clockOffset) add(sample time.Duration) (offset time.Duration, changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// A wrong clock is wrong by the same time in each sample. The heartbeats that a stalled leader reads late have each
	// waited for another time, and there may be any number of them, so together they count as one sample.
	if c.n > 0 && (sample-c.last).Abs() > steadyClock {
		newest := &c.samples[(c.n-1)%clockSamples]
		*newest = max(*newest, sample)
	} else {
		c.samples[c.n%clockSamples] = sample
		c.n++
	}
	c.last = sample
	offset, known := c.valueLocked()
	if !known {
		return 0, false
	}
	// The offset must fall to half the limit to be acceptable again. Otherwise an offset near the limit would be
	// reported over and over.
	if abs := offset.Abs(); !c.tooLarge && abs > maxClockOffset || c.tooLarge && abs < maxClockOffset/2 {
		c.tooLarge, changed = !c.tooLarge, true
	}
	return offset, changed
}

// valueLocked returns the sample that travelled for the shortest time, once there are enough samples.
func (c *clockOffset) valueLocked() (offset time.Duration, known bool) {
	if c.n < clockSamples {
		return 0, false
	}
	best := c.samples[0]
	for _, s := range c.samples[1:] {
		best = max(best, s)
	}
	return best, true
}

// measureClock compares the node's time in a heartbeat with this machine's clock.
func (s *session) measureClock(nodeTime time.Time) {
	if nodeTime.IsZero() {
		return // an older agent does not send its time
	}
	switch offset, changed := s.clock.add(time.Until(nodeTime)); {
	case changed && offset.Abs() > maxClockOffset:
		msg := "node clock ahead of the leader's"
		if offset < 0 {
			msg = "node clock behind the leader's"
		}
		s.d.cfg.Logger.Warn(msg, "node", s.nodeID, "ahead", offset.Round(time.Millisecond),
			"todo", "synchronize both clocks, for example with NTP")
	case changed:
		s.d.cfg.Logger.Info("node clock matches the leader's again",
			"node", s.nodeID, "ahead", offset.Round(time.Millisecond))
	}
}

// ClockOffsets returns how far each node's clock is ahead of this machine's clock, by node id. The offset is negative
// for a clock that is behind. Nodes are missing until they have sent enough heartbeats. The error is at most the time
// that a message takes.
func (d *Dispatcher) ClockOffsets() map[string]time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make(map[string]time.Duration, len(d.sessions))
	for id, s := range d.sessions {
		s.clock.mu.Lock()
		if offset, known := s.clock.valueLocked(); known {
			out[id] = offset
		}
		s.clock.mu.Unlock()
	}
	return out
}
