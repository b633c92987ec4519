package converge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/tasklist"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/service/outcome"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// rolloutInterval is the time between two looks at a rollout. Each link in a chain of depends_on may cost that much.
const rolloutInterval = 100 * time.Millisecond

// Rollout waits for many services at once, and prints a line for each. However many they are, one look takes three
// requests, one after the other, so that a command over ssh needs no further login. One goroutine uses a Rollout.
type Rollout struct {
	w        Waiter
	parallel int
	board    *board
	services []*followed
}

// Written is a service that a command has sent to the cluster.
type Written struct {
	ID, Name string
	// Headline says what the command does, in Docker's words where it has some: "Creating service web". Done begins the
	// line that says it is over, as in "Created". Without Done, the headline begins that line.
	Headline, Done string
	// Unchanged is set if the request has left the service as it was.
	Unchanged bool
	// Awaited has what other services wait for before they are written.
	Awaited []compose.Dependency
	// InitStepAdvice is printed once if the service behaves like an init step that is restarted.
	InitStepAdvice string
}

// Rollout returns a rollout without services, which may send that many requests at a time. The caller closes it.
func (w Waiter) Rollout(quiet bool, parallel int) *Rollout {
	w.printed = make(map[string]bool)
	return &Rollout{w: w, parallel: parallel, board: newBoard(w, quiet)}
}

// Add includes a service in the waits that follow.
func (r *Rollout) Add(s Written) {
	r.w.Written = append(slices.Clip(r.w.Written), s.ID)
	r.w.RememberName(s.ID, s.Name)
	s.Awaited = slices.Clone(s.Awaited)
	f := &followed{Written: s, monitor: &serviceMonitor{}, added: time.Now()}
	r.services = append(r.services, f)
	r.board.add(f)
}

// Met reports whether a service was added and has met one of its awaited conditions.
func (r *Rollout) Met(name string, c compose.Condition) bool {
	return slices.ContainsFunc(r.services, func(f *followed) bool {
		return f.Name == name &&
			!slices.ContainsFunc(f.Awaited, func(dep compose.Dependency) bool { return dep.Condition == c })
	})
}

// Until waits until ready returns true, which it asks after every look. If an awaited condition cannot be met, or the
// time is up, it returns the name of the service that others wait for and the reasons.
func (r *Rollout) Until(ctx context.Context, ready func() bool) (culprit string, err error) {
	isAwaited := func(f *followed) bool { return len(f.Awaited) > 0 }
	hasFailed := func(f *followed) bool { return isAwaited(f) && f.err != nil }
	err = r.poll(ctx, isAwaited, func() bool { return slices.ContainsFunc(r.services, hasFailed) || ready() })
	if i := slices.IndexFunc(r.services, hasFailed); i >= 0 {
		return r.services[i].Name, r.services[i].err
	}
	i := slices.IndexFunc(r.services, isAwaited)
	if err == nil || i < 0 {
		return "", err
	}
	f := r.services[i]
	if ctx.Err() != nil {
		err = f.monitor.explain(ctx, r.w, f.ID, err)
	}
	return f.Name, err
}

// Wait waits until every service runs steadily, has done its work or has failed. It returns the failures.
func (r *Rollout) Wait(ctx context.Context) error {
	err := r.poll(ctx, func(*followed) bool { return true }, func() bool { return len(r.open()) == 0 })
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		for _, f := range r.open() {
			r.fail(ctx, f, context.Cause(ctx))
		}
		err = nil
	case ctx.Err() == nil:
		err = advice.Add(advice.FailedRead(err),
			"The cluster accepted the changes, so you need not repeat them; 'miniswarm service ls' shows the result.")
	}
	r.adviseLateInitSteps(ctx)
	var errs []error
	for _, f := range r.services {
		errs = append(errs, f.err)
	}
	return errors.Join(append(errs, err)...)
}

// Explain adds to the failure of a service which task failed, and its output.
func (r *Rollout) Explain(ctx context.Context, id string, err error) error {
	return (&serviceMonitor{}).explain(ctx, r.w, id, err)
}

// Close prints the lines of the services whose wait has not ended.
func (r *Rollout) Close() {
	for _, f := range r.open() {
		f.ended = true
		r.board.finish(f)
	}
}

func (r *Rollout) open() []*followed {
	return slices.DeleteFunc(slices.Clone(r.services), func(f *followed) bool { return f.ended })
}

// poll looks at the open services until done returns true. It gives up only on those for which mayGiveUp returns true:
// the others may fail for want of a service that is not yet written.
func (r *Rollout) poll(ctx context.Context, mayGiveUp func(*followed) bool, done func() bool) error {
	defer r.board.erase()
	tick := time.NewTicker(rolloutInterval)
	defer tick.Stop()
	for {
		if err := r.look(ctx, mayGiveUp); err != nil || done() {
			return err
		}
		r.board.show(r.open())
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

func (r *Rollout) look(ctx context.Context, mayGiveUp func(*followed) bool) error {
	open := r.open()
	if len(open) == 0 {
		return nil
	}
	services, tasks, err := r.read(ctx, open)
	var results map[string]outcome.Result
	if err == nil {
		results, err = r.w.results(ctx, services, tasks)
	}
	if err != nil {
		return fmt.Errorf("cannot tell whether the services are ready: %w", err)
	}
	var ready []*followed
	for _, f := range open {
		svc, exists := services[f.ID]
		if !exists {
			f.ended, f.status = true, "removed"
			f.err = fmt.Errorf("cannot wait for service %s: %w", f.Name, ErrRemoved)
			r.board.finish(f)
			continue
		}
		result, evaluated := results[f.ID]
		if tasks == nil || !evaluated {
			continue
		}
		r.board.showFailures(ctx, f, svc, tasks[f.ID])
		r.adviseInitStep(f, tasks[f.ID])
		f.monitor.noteFailures(svc, tasks[f.ID])
		isReady, err := f.observe(svc, tasks[f.ID], result)
		if !isReady && err == nil && mayGiveUp(f) {
			err = result.Err()
		}
		if err != nil {
			r.fail(ctx, f, err)
		} else if isReady {
			ready = append(ready, f)
		}
	}
	r.succeed(ctx, ready)
	return nil
}

// read returns services and their up-to-date tasks, both by the service's id. tasks is nil if a service has gone.
func (r *Rollout) read(
	ctx context.Context, open []*followed,
) (services map[string]swarm.Service, tasks map[string][]swarm.Task, err error) {
	ofServices, ids := []string{"_up-to-date", "true"}, filters.NewArgs()
	for _, f := range open {
		ofServices = append(ofServices, "service", f.ID)
		ids.Add("id", f.ID)
	}
	// The tasks come first. After a rollback the old tasks are up to date, and the service must then show why.
	all, tasksErr := tasklist.Get(ctx, r.w.Client, ofServices...)
	if tasksErr != nil && !errdefs.IsNotFound(tasksErr) {
		return nil, nil, tasksErr
	}
	list, err := r.w.Client.ServiceList(ctx, swarm.ServiceListOptions{Filters: ids, Status: true})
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

// succeed ends the wait for services, and prints what nodes know to be wrong with them.
func (r *Rollout) succeed(ctx context.Context, ready []*followed) {
	warnings := make([]api.WarningsAnswer, len(ready))
	var g errgroup.Group // a silent node delays each answer
	g.SetLimit(r.parallel)
	for i, f := range ready {
		g.Go(func() error {
			warnings[i] = r.w.nodeWarnings(ctx, f.ID)
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	for i, f := range ready {
		f.ended, f.ready = true, true
		r.board.finish(f)
		warnings[i].URLs = nil // the command's last line has them
		r.w.printWarnings(f.ID, warnings[i], r.board.quiet)
		if f.warning != "" {
			fmt.Fprintln(r.w.Err, f.warning)
		}
	}
}

// fail ends the wait for a service, and keeps the reasons. If the time is up, the service may be ready all the same.
func (r *Rollout) fail(ctx context.Context, f *followed, cause error) {
	f.ended = true
	if f.err = f.monitor.outcome(ctx, r.w, f.ID, cause); f.err != nil {
		if f.status, _, _ = strings.Cut(f.status, ";"); ctx.Err() == nil { // the error has the rest
			f.status = "failed"
		}
		headline, _, _ := strings.Cut(f.err.Error(), "\n")
		if !strings.Contains(headline, "service "+f.Name+" ") && !strings.Contains(headline, "service "+f.Name+":") {
			f.err = fmt.Errorf("%s: %w", f.Name, f.err)
		}
	}
	r.board.finish(f)
}
