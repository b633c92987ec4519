package converge

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/tasklist"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/timeout"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/service/outcome"
)

// LeaderIsOld reports whether a request has failed because the leader does not evaluate rollouts. It refuses a key's
// request for a route that it does not know.
func LeaderIsOld(err error) bool {
	return apierror.NoSuchRoute.Caused(err) || apierror.KeyMayNot.Caused(err)
}

// results returns the leader's results for services, by ID. For a leader before 0.6, it computes them from the services
// and their up-to-date tasks.
func (w *Waiter) results(
	ctx context.Context, services map[string]swarm.Service, tasks map[string][]swarm.Task,
) (map[string]outcome.Result, error) {
	query := url.Values{
		"service":  slices.Sorted(maps.Keys(services)),
		"patient":  {strconv.FormatBool(timeout.IsSet(ctx))},
		"rollback": {strconv.FormatBool(w.Rollback)},
		"since":    {w.Since.Format(time.RFC3339Nano)},
	}
	results, err := daemonclient.Read[map[string]outcome.Result](ctx, w.Client, api.Rollouts, query)
	if !LeaderIsOld(err) {
		return results, err
	}
	results = make(map[string]outcome.Result)
	for id, svc := range services {
		results[id] = w.evaluate(ctx, svc, tasks[id])
	}
	return results, nil
}

// readResult returns a service, the tasks that have its present spec, and the state of its rollout.
func (w *Waiter) readResult(ctx context.Context, id string) (swarm.Service, []swarm.Task, outcome.Result, error) {
	// The tasks come first. After a rollback the old tasks are up to date, and the service must then show why.
	tasks, err := tasklist.Get(ctx, w.Client, "service", id, "_up-to-date", "true")
	if err != nil {
		return swarm.Service{}, nil, outcome.Result{}, err
	}
	svc, _, err := w.Client.ServiceInspectWithRaw(ctx, id, swarm.ServiceInspectOptions{})
	if err != nil {
		return svc, nil, outcome.Result{}, err
	}
	results, err := w.results(ctx, map[string]swarm.Service{svc.ID: svc}, map[string][]swarm.Task{svc.ID: tasks})
	return svc, tasks, results[svc.ID], err
}

// evaluate applies the leader's function to what a client sees.
func (w *Waiter) evaluate(ctx context.Context, svc swarm.Service, tasks []swarm.Task) outcome.Result {
	peers := func() (all []swarm.Task) {
		for _, id := range w.Written {
			if id != svc.ID {
				tasks, _ := tasklist.Get(ctx, w.Client, "service", id) // without them, the command gives up sooner
				all = append(all, withLeaderTimes(tasks)...)
			}
		}
		return all
	}
	return outcome.Evaluate(outcome.Rollout{
		Options: outcome.Options{Since: w.Since, Patient: timeout.IsSet(ctx), Rollback: w.Rollback},
		Now:     w.ClusterTime(ctx), Service: svc, Tasks: withLeaderTimes(tasks), Peers: peers,
	})
}

// withLeaderTimes replaces the times that the tasks' nodes have reported.
func withLeaderTimes(tasks []swarm.Task) []swarm.Task {
	tasks = slices.Clone(tasks)
	for i := range tasks {
		tasks[i].Status.Timestamp = tasks[i].UpdatedAt
	}
	return tasks
}

// ClusterTime returns the time of the manager that the command talks to, or this machine's if it does not tell.
func (w *Waiter) ClusterTime(ctx context.Context) time.Time {
	if w.clockOffset == nil {
		w.clockOffset = new(time.Duration)
		info, _ := w.Client.Info(ctx)
		if at, err := time.Parse(time.RFC3339Nano, info.SystemTime); err == nil {
			*w.clockOffset = time.Until(at)
		}
	}
	return time.Now().Add(*w.clockOffset)
}
