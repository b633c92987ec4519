package converge

import (
	"context"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/service/outcome"
)

// awaitReachable goes on waiting where Docker's display has ended, if a replica runs but does not listen on the port of
// a domain. ctx ends when there is no hope.
func (w Waiter) awaitReachable(ctx context.Context, id string, out *progressPrinter) error {
	var f *followed // is set once such a replica was seen
	for {
		svc, tasks, err := readService(ctx, w.Client, id)
		if err != nil {
			return err
		}
		current := outcome.Current(svc, tasks)
		if i := slices.IndexFunc(current, outcome.Unreachable); i >= 0 {
			if f == nil {
				f = &followed{runningSince: map[string]time.Time{}}
			}
			out.message(message{ID: "not ready yet", Status: current[i].Status.Err})
		}
		if f == nil || f.count(svc, tasks, time.Now()).Ready("") {
			return nil
		}
		if !retry.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
	}
}
