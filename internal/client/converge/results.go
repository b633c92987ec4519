package converge

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file polls the state of the services that a command waits for. The leader evaluates each rollout to a "result":
// still in progress, succeeded or failed.

// reconnectTimeout is how long a wait goes on without a leader.
const reconnectTimeout = time.Minute

// ErrUnknown ends a wait that has lost the leader. That is no failure of the rollout.
var ErrUnknown = errors.New("cannot tell whether the change works")

// AskLeader repeats a read for long enough to outlast an election or the restart of a manager, and tells notice that it
// does. It returns the cause of ctx, or [ErrUnknown] with the last error.
func AskLeader[T any](ctx context.Context, notice func(string), read func() (T, error)) (T, error) {
	began := time.Now()
	for attempt := 0; ; attempt++ {
		response, err := read()
		switch {
		case err == nil:
			return response, nil
		case ctx.Err() != nil:
			return response, context.Cause(ctx)
		case apierror.NotGranted.Caused(err), time.Since(began) >= reconnectTimeout:
			return response, fmt.Errorf("%w: %w", ErrUnknown, advice.FailedRead(err))
		case attempt == 0:
			notice("Waiting for the managers to respond.")
		}
		if !retry.Sleep(ctx, time.Second) {
			return response, context.Cause(ctx)
		}
	}
}

// state is a service, the tasks that have its present spec, and the leader's result. The result is zero if the removal
// of a service has interrupted the reading.
type state struct {
	service swarm.Service
	tasks   []swarm.Task
	result  outcome.Result
}

// states returns the services that exist, by ID.
func (w *Waiter) states(ctx context.Context, ids []string) (map[string]state, error) {
	services, tasks, err := w.read(ctx, ids)
	if err != nil || len(services) == 0 {
		return nil, err
	}
	var results map[string]outcome.Result
	if tasks != nil {
		if results, err = w.results(ctx, slices.Sorted(maps.Keys(services))); err != nil {
			return nil, err
		}
	}
	states := make(map[string]state)
	for id, svc := range services {
		states[id] = state{svc, tasks[id], results[id]}
	}
	return states, nil
}

// results returns the leader's results by service ID.
func (w *Waiter) results(ctx context.Context, ids []string) (map[string]outcome.Result, error) {
	return daemonclient.Read[map[string]outcome.Result](ctx, w.Client, api.Rollouts, url.Values{
		"service":  ids,
		"patient":  {strconv.FormatBool(timeout.IsSet(ctx))},
		"rollback": {strconv.FormatBool(w.Rollback)},
		"since":    {w.Since.Format(time.RFC3339Nano)},
	})
}

// read returns services and their up-to-date tasks, both by the service's id. tasks is nil if a service has gone.
func (w *Waiter) read(
	ctx context.Context, open []string,
) (services map[string]swarm.Service, tasks map[string][]swarm.Task, err error) {
	ofServices, ids := []string{"_up-to-date", "true"}, filters.NewArgs()
	for _, id := range open {
		ofServices = append(ofServices, "service", id)
		ids.Add("id", id)
	}
	// The tasks come first. After a rollback the old tasks are up to date, and the service must then show why.
	all, tasksErr := tasklist.Get(ctx, w.Client, ofServices...)
	if tasksErr != nil && !cerrdefs.IsNotFound(tasksErr) {
		return nil, nil, tasksErr
	}
	list, err := w.Client.ServiceList(ctx, swarm.ServiceListOptions{Filters: ids, Status: true})
	if err != nil {
		return nil, nil, err
	}
	services = make(map[string]swarm.Service)
	for _, svc := range list {
		services[svc.ID] = svc
	}
	if tasksErr != nil && len(services) < len(open) {
		return services, nil, nil
	}
	tasks = make(map[string][]swarm.Task)
	for _, t := range all {
		tasks[t.ServiceID] = append(tasks[t.ServiceID], t)
	}
	return services, tasks, tasksErr
}

// evaluate computes the result for some of a service's tasks, as a drain needs it, from
// the data that Docker's API returns.
func (w *Waiter) evaluate(ctx context.Context, svc swarm.Service, tasks []swarm.Task) outcome.Result {
	r := outcome.Rollout{
		Options: outcome.Options{Since: w.Since, FinalOnly: timeout.IsSet(ctx), Rollback: w.Rollback},
		Now:     w.ClusterTime(ctx), Service: svc,
	}
	r.HistoryLimit = new(int64(0)) // it is unknown, and the wait must end with any
	for _, t := range tasks {
		r.Tasks = append(r.Tasks, asStored(t))
	}
	return outcome.Evaluate(r)
}

// asStored adds to a task the times that Docker's API leaves out. It assumes that the task has waited for a restart.
func asStored(t swarm.Task) *cluster.Task {
	const defaultRestartDelay = 5 * time.Second
	delay := defaultRestartDelay
	if p := t.Spec.RestartPolicy; p != nil && p.Delay != nil {
		delay = *p.Delay
	}
	return &cluster.Task{Task: t, AppliedAt: t.UpdatedAt, StartAfter: t.CreatedAt.Add(delay)}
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
