package pacing

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// Beats align the timers of a process's periodic loops, so that they fire together. Waking an idle process costs more
// than most of what the daemon then does, so one wake-up serves all loops.
//
// The beats of a period are its multiples. Loops share beats if their periods are multiples of [BaseBeat].

// BaseBeat is the time between two heartbeats of an agent by default. The daemon wakes that often anyway.
const BaseBeat = 250 * time.Millisecond

// shift is by how many nanoseconds the beats of this process precede those of the clock.
var shift atomic.Int64

// ShiftBeat moves all beats of this process by a random time. A daemon calls it first, so that the nodes of a cluster
// do not send at the same moment.
func ShiftBeat() { shift.Store(int64(rand.N(time.Hour))) }

// UntilBeat returns the time until the next beat of a period. It is never longer than the period, even if the clock
// jumps.
func UntilBeat(period time.Duration) time.Duration {
	now := time.Now().Add(time.Duration(shift.Load()))
	return period - now.Sub(now.Truncate(period))
}

// WaitForBeat waits for the next beat of a period. It returns false if ctx ended first.
func WaitForBeat(ctx context.Context, period time.Duration) bool {
	return retry.Sleep(ctx, UntilBeat(period))
}
