package main

import (
	"context"
	"fmt"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

const (
	// hangTime ends a wait or a request that hangs. It is far more than a slow and busy machine needs.
	hangTime = 90 * time.Second
	// pollInterval is the pause between two looks at something that is awaited.
	pollInterval = 250 * time.Millisecond
)

// await repeats check until it succeeds. After hangTime it returns the last error.
func await(ctx context.Context, check func() error) error {
	for began := time.Now(); ; {
		err := check()
		if err == nil {
			return nil
		}
		if time.Since(began) > hangTime {
			return fmt.Errorf("after %.0f s: %w", hangTime.Seconds(), err)
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// sleep waits for d or the end of ctx, which it returns.
func sleep(ctx context.Context, d time.Duration) error {
	if !retry.Sleep(ctx, d) {
		return ctx.Err()
	}
	return nil
}
