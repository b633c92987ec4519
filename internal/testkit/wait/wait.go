// Package wait lets tests wait until a state has settled, and repeat an update after a conflict.
//
// It is for states that processes, the kernel or a leader reach in their own time. A test whose subject is how long
// something takes steps through the virtual time of testing/synctest instead.
package wait

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// Limit only ends tests that hang. It also replaces those limits of the product that a test does not want to reach.
const Limit = 2 * time.Minute

// Within calls check until it returns nil. When the limit has passed or ctx has ended, it returns the last error.
func Within(ctx context.Context, limit time.Duration, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for began := time.Now(); ; {
		asked := time.Now()
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(pause(time.Since(asked), time.Since(began))):
		case <-ctx.Done():
			return fmt.Errorf("not within %s: %w", limit, err)
		}
	}
}

// pause returns the time between two checks. A cheap check is repeated at once, so that it sees a short state. One that
// costs more is repeated less and less often, so as not to load the machine for which the test waits.
func pause(cost, waited time.Duration) time.Duration {
	return max(2*time.Millisecond, min(10*cost, 25*time.Millisecond+waited/4, 400*time.Millisecond))
}

// Until waits until check returns nil, and ends the test with its last error if it never does. It also works in a
// cleanup, when the test's context has ended.
func Until(t testing.TB, check func() error) {
	t.Helper()
	if err := Within(context.Background(), Limit, check); err != nil {
		t.Fatal(err)
	}
}

// For is like Until, for a condition. what names the state, and describe may add what is so instead.
func For(t testing.TB, what string, ok func() bool, describe ...func() any) {
	t.Helper()
	notYet := errors.New(what)
	err := Within(context.Background(), Limit, func() error {
		if !ok() {
			return notYet
		}
		return nil
	})
	if err != nil {
		for _, f := range describe {
			t.Logf("%+v", f())
		}
		t.Fatal(err)
	}
}

// conflict is Docker's text for an update of an object that has changed since it was read. The API gives it no code.
const conflict = "update out of sequence"

// Update calls update, which reads an object and writes it back, until it does not lose against a write of the
// leader. Every other error is the test's to see, and is returned at once.
func Update(ctx context.Context, update func() error) error {
	var result error
	err := Within(ctx, Limit, func() error {
		if result = update(); result != nil && strings.Contains(result.Error(), conflict) {
			return result
		}
		return nil
	})
	if err != nil {
		return err
	}
	return result
}
