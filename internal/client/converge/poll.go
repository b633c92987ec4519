package converge

import (
	"context"
	"time"
)

// Poll calls done until it returns true or an error.
func Poll(ctx context.Context, done func() (bool, error)) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// interruptGrace is how long a waiting command may continue after Ctrl-C. Docker's progress display looks for Ctrl-C
// every 200 ms and then returns without an error.
const interruptGrace = 700 * time.Millisecond

// WithGrace returns a context that is canceled a moment after its parent, or by the returned function.
func WithGrace(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	unhook := context.AfterFunc(parent, func() { time.AfterFunc(interruptGrace, cancel) })
	return ctx, func() {
		unhook()
		cancel()
	}
}
