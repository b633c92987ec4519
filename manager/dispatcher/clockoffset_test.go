package dispatcher

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestClockOffsets(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connect("n1")
		defer a.close()
		b := w.connect("n2")
		defer b.close()
		a.locked(func() { a.ahead = -time.Hour })
		if got := w.d.ClockOffsets(); len(got) != 0 {
			t.Errorf("before a heartbeat: %v", got)
		}
		time.Sleep(clockSamples * 250 * time.Millisecond)
		synctest.Wait()
		if got := w.d.ClockOffsets(); len(got) != 2 || got["n1"] != -time.Hour || got["n2"] != 0 {
			t.Errorf("offsets are %v", got)
		}
		a.locked(func() { a.ahead = time.Second })
		time.Sleep(clockSamples * 250 * time.Millisecond)
		synctest.Wait()
		if got := w.d.ClockOffsets()["n1"]; got != time.Second {
			t.Errorf("once the clock is set the offset is %v", got)
		}
	})
}

// A delayed heartbeat makes a clock seem behind. Each change of the clock is reported once.
func TestClockOffsetIgnoresDelayedHeartbeats(t *testing.T) {
	var c clockOffset
	said := 0
	for i := range 100 {
		offset := 10 * time.Millisecond
		if i%4 != 0 {
			offset -= 30 * time.Second
		}
		if _, turned := c.add(offset); turned {
			said++
		}
	}
	if got, known := c.valueLocked(); said != 0 || !known || got != 10*time.Millisecond {
		t.Errorf("read as %v, said %d times", got, said)
	}
	for i := range 100 { // around the threshold
		if _, turned := c.add(maxClockOffset + time.Duration(i%5-2)*100*time.Millisecond); turned {
			said++
		}
	}
	if said != 1 {
		t.Errorf("a clock at the threshold is named %d times", said)
	}
	for range 2 * clockSamples {
		if _, turned := c.add(-time.Millisecond); turned {
			said++
		}
	}
	if said != 2 {
		t.Errorf("a clock that is right again is named %d times", said-1)
	}
}

// While the leader stalls, heartbeats pile up on the connection.
func TestStalledLeaderBlamesNoClock(t *testing.T) {
	for _, interval := range []time.Duration{25 * time.Millisecond, 250 * time.Millisecond} {
		var backlog, growing []time.Duration // how long each heartbeat has waited
		for waited := 30 * time.Second; waited >= 0; waited -= interval {
			backlog = append(backlog, waited)
			growing = append(growing, 30*time.Second-waited)
		}
		prompt := make([]time.Duration, clockSamples)
		for name, waits := range map[string][]time.Duration{
			"one stall":              slices.Concat(prompt, backlog),
			"at the session's start": slices.Concat(backlog, prompt),
			"one after the other":    slices.Concat(prompt, slices.Repeat(backlog, 2*clockSamples)),
			"falling behind":         slices.Concat(prompt, growing),
		} {
			var c clockOffset
			for _, waited := range waits {
				if offset, _ := c.add(-waited); offset != 0 {
					t.Errorf("%s, a heartbeat every %v: the offset is %v", name, interval, offset)
					break
				}
			}
		}
	}
}
