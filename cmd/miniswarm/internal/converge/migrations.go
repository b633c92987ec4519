package converge

import (
	"context"
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// AwaitMigrations waits until none of the services runs a migration, or ctx ends. A rollback could remove the
// migration, or replace its database.
func (w Waiter) AwaitMigrations(ctx context.Context, services []swarm.Service) {
	notice := func(text string) { fmt.Fprintln(w.Err, text) }
	for _, svc := range services {
		isMigrating := func() bool {
			states, err := AskLeader(ctx, notice, func() (map[string]state, error) { return w.states(ctx, []string{svc.ID}) })
			return err == nil && states[svc.ID].result.Migrating // the rollback reports a missing leader
		}
		for first := true; isMigrating() && retry.Sleep(ctx, pollInterval); first = false {
			if first {
				notice("Waiting for " + svc.Spec.Name + " to exit before rolling back.")
			}
		}
	}
}
