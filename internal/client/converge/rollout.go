package converge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// rolloutInterval is the time between two polls of a rollout. Each link in a chain of depends_on may cost that much.
const rolloutInterval = 100 * time.Millisecond

// Rollout waits for many services at once, as for "stack deploy", and prints a line for each. A service is "open" until
// its wait has ended. However many services there are, one poll takes a few requests, one after the other, so that a
// command over ssh needs no further login. One goroutine uses a Rollout.
type Rollout struct {
	w        Waiter
	parallel int
	board    *board
	services []*trackedService
}

// Written is a service that a command has sent to the cluster.
type Written struct {
	ID, Name string
	// Headline says what the command does, in Docker's words where it has some: "Creating service web". Done begins the
	// line that says it is over, as in "Created". Without Done, the headline begins that line.
	Headline, Done string
	// Unchanged is set if the request has left the service as it was.
	Unchanged bool
	// Awaited has the depends_on conditions that this service must meet before other services are sent to the cluster.
	Awaited []compose.Dependency
	// InitStepAdvice is printed once if the service behaves like an init step, which is meant to run once, but is
	// restarted.
	InitStepAdvice string
}

// Rollout returns a rollout without services, which may send that many requests at a time. The caller closes it.
func (w Waiter) Rollout(quiet bool, parallel int) *Rollout {
	return &Rollout{w: w, parallel: parallel, board: newBoard(w, quiet)}
}

// Add includes a service in the waits that follow.
func (r *Rollout) Add(s Written) {
	r.w.Written = append(slices.Clip(r.w.Written), s.ID)
	r.w.RememberName(s.ID, s.Name)
	s.Awaited = slices.Clone(s.Awaited)
	f := &trackedService{Written: s, monitor: &serviceMonitor{began: time.Now(), initStepAdvice: s.InitStepAdvice}}
	f.monitor.awaitsExit = slices.ContainsFunc(s.Awaited, func(dep compose.Dependency) bool {
		return dep.Condition == compose.Completed
	})
	r.services = append(r.services, f)
	r.board.add(f)
}

// Met reports whether a service was added and has met one of its awaited conditions.
func (r *Rollout) Met(name string, c compose.Condition) bool {
	return slices.ContainsFunc(r.services, func(f *trackedService) bool {
		return f.Name == name &&
			!slices.ContainsFunc(f.Awaited, func(dep compose.Dependency) bool { return dep.Condition == c })
	})
}

// Until waits until ready returns true, which it calls after every poll. If an awaited condition cannot be met, or the
// time is up, it returns the name of the service that others wait for and the reasons.
func (r *Rollout) Until(ctx context.Context, ready func() bool) (culprit string, err error) {
	isAwaited := func(f *trackedService) bool { return len(f.Awaited) > 0 }
	hasFailed := func(f *trackedService) bool { return f.err != nil && (isAwaited(f) || r.mayFailFast()) }
	err = r.poll(ctx, isAwaited, func() bool { return slices.ContainsFunc(r.services, hasFailed) || ready() })
	if i := slices.IndexFunc(r.services, hasFailed); i >= 0 {
		return r.services[i].Name, r.failures()
	}
	i := slices.IndexFunc(r.services, isAwaited)
	if err == nil || i < 0 {
		return "", err
	}
	f := r.services[i]
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		r.fail(ctx, f, context.Cause(ctx))
		err = nil
	}
	return f.Name, errors.Join(r.failures(), err)
}

// Wait waits until every service runs steadily, has done its work or has failed. It returns the failures.
func (r *Rollout) Wait(ctx context.Context) error {
	done := func() bool { return len(r.open()) == 0 || r.mayFailFast() && r.failures() != nil }
	err := r.poll(ctx, func(*trackedService) bool { return true }, done)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		for _, f := range r.open() {
			r.fail(ctx, f, context.Cause(ctx))
		}
		err = nil
	}
	r.adviseLateInitSteps(ctx)
	return errors.Join(r.failures(), err)
}

// mayFailFast reports whether any failure ends the wait. A migration, a service that is meant to exit, finishes first,
// because a rollback may remove it.
func (r *Rollout) mayFailFast() bool {
	isStep := func(f *trackedService) bool { return f.isJob || f.monitor.awaitsExit }
	return r.w.FailFast && !slices.ContainsFunc(r.open(), isStep)
}

func (r *Rollout) failures() error {
	var errs []error
	for _, f := range r.services {
		errs = append(errs, f.err)
	}
	return errors.Join(errs...)
}

// Explain adds to the failure of a service which task failed, and its output.
func (r *Rollout) Explain(ctx context.Context, id string, err error) error {
	monitor := &serviceMonitor{}
	if i := slices.Index(idsOf(r.services), id); i >= 0 {
		monitor = r.services[i].monitor
	}
	return monitor.explain(ctx, r.w, id, err)
}

// Close prints the lines of the services that are unchanged, or whose wait has not ended.
func (r *Rollout) Close() {
	for _, f := range r.open() {
		f.ended = true
		r.board.finish(f)
	}
	r.board.printUnchanged()
}

func (r *Rollout) open() []*trackedService {
	return r.filter(func(f *trackedService) bool { return !f.ended })
}

func (r *Rollout) filter(keep func(*trackedService) bool) []*trackedService {
	return slices.DeleteFunc(slices.Clone(r.services), func(f *trackedService) bool { return !keep(f) })
}

func idsOf(services []*trackedService) (ids []string) {
	for _, f := range services {
		ids = append(ids, f.ID)
	}
	return ids
}

// poll looks at the open services until done returns true. It gives up only on those for which mayGiveUp returns true:
// the others may fail for want of a service that is not yet written.
func (r *Rollout) poll(ctx context.Context, mayGiveUp func(*trackedService) bool, done func() bool) error {
	defer r.board.erase()
	tick := time.NewTicker(rolloutInterval)
	defer tick.Stop()
	for {
		if err := r.pollOnce(ctx, mayGiveUp); err != nil || done() {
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

func (r *Rollout) pollOnce(ctx context.Context, mayGiveUp func(*trackedService) bool) error {
	open := r.open()
	if len(open) == 0 {
		return nil
	}
	states, err := AskLeader(ctx, r.board.notice, func() (map[string]state, error) { return r.w.states(ctx, idsOf(open)) })
	if err != nil {
		return err
	}
	r.w.pollStops(ctx, r.board.notice)
	var ready []*trackedService
	for _, f := range open {
		s, exists := states[f.ID]
		if !exists {
			f.ended, f.status, f.err = true, "removed", errRemoved(f.Name)
			r.board.finish(f)
		}
		if s.result.State == "" {
			continue
		}
		f.monitor.recordFailures(s.service, s.tasks)
		if s.result.State == outcome.Succeeded { // also if it restarts after exit 0, or was already failing
			awaitsStart := func(d compose.Dependency) bool { return d.Condition == compose.Started }
			f.Awaited = slices.DeleteFunc(f.Awaited, awaitsStart)
		}
		isReady, err := f.observe(s.service, s.tasks, s.result)
		if !isReady && err == nil && mayGiveUp(f) {
			err = s.result.Err()
		}
		switch {
		case err != nil:
			r.fail(ctx, f, err)
		case isReady:
			r.adviseInitStep(f, s.tasks)
			ready = append(ready, f)
		case !r.board.quiet:
			f.showStop(r.w.stopText(f.ID))
			if lines := f.monitor.explainLongWait(ctx, &r.w, s); lines != "" {
				fmt.Fprintln(r.board, lines)
			}
		}
	}
	r.succeed(ctx, ready)
	return nil
}

// succeed ends the wait for services, and prints what nodes know to be wrong with them.
func (r *Rollout) succeed(ctx context.Context, ready []*trackedService) {
	warnings := make([]api.WarningsResponse, len(ready))
	var g errgroup.Group // an unreachable node delays each response
	g.SetLimit(r.parallel)
	for i, f := range ready {
		g.Go(func() error {
			warnings[i] = r.w.nodeWarnings(ctx, f.ID)
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	// What runs may be the newer command's version, so an overtaken one does not say "Updated".
	claimsChange := slices.ContainsFunc(ready, func(f *trackedService) bool { return f.Done != "" })
	isOvertaken := claimsChange && r.w.IsOvertaken != nil && r.w.IsOvertaken(ctx)
	for i, f := range ready {
		f.ended, f.ready, f.closedPorts = true, !isOvertaken, warnings[i].Closed
		r.board.finish(f)
		warnings[i].URLs = nil // the command's last line has them
		r.w.printWarnings(f.ID, warnings[i], r.board.quiet)
		r.board.notice(f.warning)
	}
}

// fail ends the wait for a service, and keeps the reasons.
func (r *Rollout) fail(ctx context.Context, f *trackedService, cause error) {
	f.status, _, _ = strings.Cut(f.status, ";") // the error has the rest
	if f.skipped {
		f.status = "not updated"
	} else if ctx.Err() == nil {
		f.status = "failed"
	}
	f.ended, f.err = true, f.monitor.explain(ctx, r.w, f.ID, cause)
	r.board.finish(f)
}
