package wait

import (
	"fmt"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"
)

// WithStoppedClock runs a test on real sockets while no timer fires and no context expires. So a short time limit of
// the product cannot strike by chance, and code that waits for one hangs. A hang ends the process after [Limit].
//
// Deadlines of sockets still follow the real clock. The test must not sleep, so it cannot use [For] or [Until].
func WithStoppedClock(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	hang := time.AfterFunc(Limit, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("%s hangs: perhaps it waits for a timer, and its clock is stopped", t.Name()))
	})
	defer hang.Stop()
	ended := make(chan struct{})
	synctest.Test(t, func(t *testing.T) {
		// Virtual time stands still while a goroutine waits for a channel from outside the bubble.
		go func() { <-ended }()
		t.Cleanup(func() { close(ended) })
		test(t)
	})
}
