// Package wallclock limits the damage of clock skew and clock jumps, such as a clock that is far ahead for a while. It
// has two rules:
//
//   - A stored time from the future counts as long ago, so that nothing waits for it. See [Past] and [Age].
//   - Data is deleted for its age only once the clock has run steadily. See [Watch]. Cleanup does not apply the first
//     rule, because a clock that is behind makes all data seem to be from the future.
//
// Times that stay in memory need neither, because Go compares them by the monotonic clock. The package reads no clock.
package wallclock

import "time"

const (
	// maxLead is how far a time may be in the future and still count. The clocks of nodes may differ by that much.
	maxLead = time.Hour
	// minStep is the smallest change of the clock that counts as a step, that is, a clock jump.
	minStep = 10 * time.Second
	// TrustedAfter is how long a clock must run without a step before it is trusted with any age.
	TrustedAfter = time.Hour
)

// Future reports whether a time is so far ahead of now that a clock must have been wrong. A time that this
// process has stored may still have its monotonic reading. Then its age is known, whatever its date is.
func Future(at, now time.Time) bool { return at.Sub(now) > maxLead }

// FutureDate is [Future] for schedules, which follow the date alone.
func FutureDate(at, now time.Time) bool { return between(now, at) > maxLead }

// Past returns at, or the zero time if at is in the [Future].
func Past(at, now time.Time) time.Time {
	if Future(at, now) {
		return time.Time{}
	}
	return at
}

// Age returns how long ago a time was, or the longest duration if it is in the [Future].
func Age(at, now time.Time) time.Duration { return now.Sub(Past(at, now)) }

// SetBack reports whether a clock shows clearly less now than it did earlier.
func SetBack(earlier, now time.Time) bool { return between(now, earlier) >= minStep }

// Stepped reports whether the clock was set, or the machine suspended, between two results of [time.Now].
func Stepped(earlier, now time.Time) bool {
	return (between(earlier, now) - now.Sub(earlier)).Abs() >= minStep
}

// between ignores the monotonic clock.
func between(from, to time.Time) time.Duration { return to.Round(0).Sub(from.Round(0)) }

// Watch measures how long the clock has run without a step. The zero value counts from its first use, because a machine
// may boot with a wrong clock. It is not safe for concurrent use.
type Watch struct{ since, last time.Time }

// Observe takes a result of [time.Now].
func (w *Watch) Observe(now time.Time) Steady {
	if w.last.IsZero() || Stepped(w.last, now) {
		w.since = now
	}
	w.last = now
	return Steady(now.Sub(w.since))
}

// Steady is how long the clock has run without a step.
type Steady time.Duration

// AllowsExpiry reports whether data may be deleted for being older than maxAge. Once the clock has been steady for
// maxAge, whatever precedes its last step really is that old.
func (s Steady) AllowsExpiry(maxAge time.Duration) bool {
	return time.Duration(s) >= min(maxAge, TrustedAfter)
}
