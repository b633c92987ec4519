// Package clockstep simulates clock jumps: it returns the times that a program reads after its machine's clock was set.
package clockstep

import (
	"testing"
	"time"
	"unsafe"
)

// By moves the wall clock reading of a result of [time.Now], and keeps its monotonic reading. Package time has no
// function for that.
func By(t testing.TB, now time.Time, step time.Duration) time.Time {
	t.Helper()
	type layout struct {
		_         uint64
		monotonic time.Duration
	}
	stepped := now.Add(step)
	(*layout)(unsafe.Pointer(&stepped)).monotonic -= step
	if stepped.Sub(now) != 0 || stepped.Round(0).Sub(now.Round(0)) != step {
		t.Fatalf("cannot step %v: it has no monotonic reading, or the layout of time.Time has changed", now)
	}
	return stepped
}
