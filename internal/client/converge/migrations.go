package converge

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// A migration is a service that is meant to exit during a deployment, such as a database migration. The leader
// recognizes them (outcome.IsMigration). This file makes a rollback wait until they have exited.

// AwaitMigrations waits until no service of a stack runs a migration. A rollback could remove the migration, or replace
// its database. It returns an error if it cannot tell, or if one still runs once expired is closed or its exit is
// overdue.
func (w Waiter) AwaitMigrations(ctx context.Context, stack filters.Args, expired <-chan struct{}) error {
	notice := func(text string) { fmt.Fprintln(w.Err, text) }
	announced := ""
	for {
		running, err := AskLeader(ctx, notice, func() (migration, error) { return w.runningMigration(ctx, stack) })
		name := running.name
		if err != nil || name == "" {
			return err
		}
		if running.isOverdue {
			return fmt.Errorf("%s has not exited, and may be a migration or a worker", name)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-expired:
			return fmt.Errorf("the timeout has expired, and migration %s is still running", name)
		case <-time.After(pollInterval):
		}
		if name != announced {
			announced = name
			notice("Waiting for " + name + " to exit before rolling back. " +
				"If it is a worker, press Ctrl-C and use 'miniswarm stack rollback'.")
		}
	}
}

// RunsMigration reports whether a service of a stack is known to run a migration.
func (w Waiter) RunsMigration(ctx context.Context, stack filters.Args) bool {
	running, _ := w.runningMigration(ctx, stack)
	return running.name != ""
}

// migration is a service that a rollback waits for.
type migration struct {
	name      string
	isOverdue bool
}

// runningMigration returns a service that runs a migration, or the zero value. An overdue one comes last.
func (w *Waiter) runningMigration(ctx context.Context, stack filters.Args) (found migration, _ error) {
	services, err := w.Client.ServiceList(ctx, swarm.ServiceListOptions{Filters: stack})
	if err != nil {
		return found, err
	}
	var ids []string
	for _, svc := range services {
		ids = append(ids, svc.ID)
	}
	results, err := w.results(ctx, ids)
	for _, svc := range services {
		if result := results[svc.ID]; result.Migrating && (found.name == "" || found.isOverdue) {
			found = migration{name: svc.Spec.Name, isOverdue: result.ExitOverdue}
		}
	}
	return found, err
}

// awaitedExit says why a service that has started is not ready if the leader takes it for a migration, and otherwise
// returns "".
func awaitedExit(svc swarm.Service, current []swarm.Task, result outcome.Result) string {
	const why = "because it has completed before (a worker needs 'restart: always')"
	switch {
	case result.AwaitsExit == 0, svc.JobStatus != nil:
	case slices.ContainsFunc(current, outcome.IsStarting): // the limit begins when it is healthy
		return "waiting for its exit, " + why
	case result.Counts.Running > 0:
		return fmt.Sprintf("waiting up to %s for its exit, %s", result.AwaitsExit, why)
	}
	return ""
}
