package converge

import (
	"context"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// A migration is a service that is meant to exit during a deployment, such as a database migration. The leader
// recognizes them (outcome.IsMigration). This file makes a rollback wait until they have exited.

// AwaitMigrations waits until no service of a stack runs a migration. A rollback could remove the migration, or replace
// its database. It returns an error if it cannot tell, or if one still runs once expired is closed.
func (w Waiter) AwaitMigrations(ctx context.Context, stack filters.Args, expired <-chan struct{}) error {
	notice := func(text string) { fmt.Fprintln(w.Err, text) }
	announced := ""
	for {
		name, err := AskLeader(ctx, notice, func() (string, error) { return w.runningMigration(ctx, stack) })
		if err != nil || name == "" {
			return err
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
			notice("Waiting for " + name + " to exit before rolling back.")
		}
	}
}

// runningMigration returns the name of a service that runs a migration, or "".
func (w *Waiter) runningMigration(ctx context.Context, stack filters.Args) (string, error) {
	services, err := w.Client.ServiceList(ctx, swarm.ServiceListOptions{Filters: stack})
	if err != nil {
		return "", err
	}
	var ids []string
	for _, svc := range services {
		ids = append(ids, svc.ID)
	}
	results, err := w.results(ctx, ids)
	for _, svc := range services {
		if results[svc.ID].Migrating {
			return svc.Spec.Name, nil
		}
	}
	return "", err
}

// awaitedExit says why a running service is not ready if the leader takes it for a migration, and otherwise returns "".
func awaitedExit(svc swarm.Service, result outcome.Result) string {
	if result.AwaitsExit == 0 || svc.JobStatus != nil {
		return ""
	}
	return fmt.Sprintf("waiting up to %s for its exit, because it has completed before "+
		"(a worker needs 'restart: always')", result.AwaitsExit)
}
