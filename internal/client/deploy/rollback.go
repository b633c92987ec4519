package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/client/imagebuild"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// A release is one deployment in a stack's history, and a rollback is recorded as a new one (release.go). In the
// leader's response, Changed services are rolled back, Kept ones already match the target release, and Waiting ones
// follow when their depends_on conditions are met. Edits are changes to uploaded project files (withheld.go).

// RollbackOptions are the arguments and flags of "stack rollback".
type RollbackOptions struct {
	Stack string
	// To is the number of a release, or 0 for the last successful one before the newest.
	To                    int
	Detach, Quiet, DryRun bool
}

// RollBack restores an earlier release of a stack.
func RollBack(ctx context.Context, env Env, opts RollbackOptions) error {
	b := rollback{
		env: env, stack: opts.Stack, detach: opts.Detach, quiet: opts.Quiet,
		request: api.RollbackRequest{To: opts.To, DryRun: opts.DryRun},
	}
	return b.run(ctx)
}

// rollback is one rollback of a stack. The leader plans its changes, and the command waits between their steps.
type rollback struct {
	env           Env
	stack         string
	request       api.RollbackRequest
	detach, quiet bool

	// response is set once the leader has accepted the request.
	response api.RollbackResponse
}

func (b *rollback) run(ctx context.Context) (err error) {
	began := time.Now()
	b.request.InOrder = !b.detach && !b.request.DryRun
	if b.response, err = daemonclient.RollBackStack(ctx, b.env.Client(), b.stack, b.request); err != nil {
		return err
	}
	out, to := b.env.Out(), fmt.Sprintf("release %d (%s)", b.response.To.Number, imagebuild.Age(b.response.To.Time))
	switch {
	case b.request.DryRun:
		fmt.Fprintf(out, "Stack %s would roll back to %s.\n", b.stack, to)
	case b.response.Release == nil:
		fmt.Fprintf(out, "Nothing to change: stack %s has the services of %s%s.\n", b.stack, to, b.exceptions())
	default:
		fmt.Fprintf(out, "Rolling back stack %s to %s\n", b.stack, to)
	}
	for _, note := range b.response.Notes {
		fmt.Fprintln(b.env.Err(), note)
	}
	if b.request.DryRun {
		_, err := fmt.Fprintln(out, strings.TrimRight(b.response.Plan, "\n"))
		return err
	}
	for _, name := range b.response.Removed {
		fmt.Fprintln(out, "Removing service", name)
	}
	r := &release{env: b.env, stack: b.stack, written: len(b.response.Waiting) == 0, began: began}
	if b.response.Release == nil && b.detach {
		return nil
	} else if b.response.Release == nil {
		return b.wait(ctx, r)
	}
	r.id, r.number, r.since = b.response.Release.ID, b.response.Release.Number, b.response.Release.Time
	for _, svc := range b.response.Changed {
		r.edits.services = append(r.edits.services, svc.Name)
	}
	for _, dep := range b.response.Waiting {
		r.edits.services = append(r.edits.services, dep.Service)
	}
	if b.detach {
		for _, svc := range b.response.Changed {
			fmt.Fprintln(out, "Rolling back service", svc.Name)
		}
		if r.edits.check(ctx, b.env); len(r.edits.withheld) > 0 {
			r.end(ctx, outcomeOf(ctx, nil, true))
		}
		r.edits.print(b.env)
		return r.edits.failure()
	}
	report, err := r.run(ctx, false, func(ctx context.Context) error { return b.wait(ctx, r) })
	if err == nil && b.request.Undo == "" { // otherwise the failed deployment reports for both
		r.printSetAside(ctx)
	}
	switch {
	case report.State == cluster.ReleaseFailed && r.overtakenBy == 0:
		return r.withSummary(ctx, err, fmt.Sprintf("Deploy a fix, or choose a release from 'miniswarm stack history %s' "+
			"and run 'miniswarm stack rollback %[1]s RELEASE'.", b.stack))
	case errors.Is(err, converge.ErrUnknown):
		return advice.Add(err, "'miniswarm stack history %s' will show the outcome.", b.stack)
	case err == nil && !b.quiet && b.request.Undo == "":
		r.printSuccess(ctx)
	case err == nil:
		r.edits.print(b.env)
	}
	return err
}

// exceptions continues a sentence which says that the stack is as in the release.
func (b *rollback) exceptions() string {
	if len(b.response.Unrestored) == 0 {
		return ""
	}
	return ", except for the definition of " + strings.Join(b.response.Unrestored, ", ")
}

// wait has each service changed as soon as what it depends on is ready, and waits until all run.
func (b *rollback) wait(ctx context.Context, r *release) error {
	w := r.waiter(ctx)
	w.OfRelease = true
	// If nothing was changed, a service may have gone back by itself. That is what was asked for.
	w.Changes = converge.Changes{Rollback: b.response.Release == nil}
	rollout := w.Rollout(b.quiet, daemonclient.ParallelRequests(b.env.Host()))
	defer rollout.Close()
	waiting := make(map[string][]cluster.Dependency)
	awaited := make(map[string][]compose.Dependency) // by the name of the service that others wait for
	for _, dep := range b.response.Waiting {
		waiting[dep.Service] = append(waiting[dep.Service], dep)
		awaited[dep.On] = append(awaited[dep.On],
			compose.Dependency{Condition: compose.Condition(dep.Condition), Position: "depends_on of " + dep.Service})
	}
	follow := func(svc api.StackService, unchanged bool) {
		delete(waiting, svc.Name)
		written := converge.Written{ID: svc.ID, Name: svc.Name, Unchanged: unchanged, Awaited: awaited[svc.Name]}
		if written.Headline = "Service " + svc.Name + " is unchanged"; !unchanged {
			written.Headline, written.Done = "Rolling back service "+svc.Name, "Rolled back"
		}
		rollout.Add(written)
	}
	for _, svc := range b.response.Kept {
		follow(svc, true)
	}
	for _, svc := range b.response.Changed {
		follow(svc, false)
	}
	for len(waiting) > 0 {
		step, err := b.nextStep(ctx, rollout, waiting, r.id)
		if err != nil {
			return timeout.Advise(ctx, err, "These services were not rolled back: %s. To roll them back without "+
				"waiting for others, run 'miniswarm stack rollback --detach %s %d'.",
				strings.Join(slices.Sorted(maps.Keys(waiting)), ", "), b.stack, b.response.To.Number)
		}
		for _, svc := range slices.Concat(step.Changed, step.Kept) {
			if waiting[svc.Name] != nil {
				follow(svc, false)
			}
		}
	}
	if !r.written {
		r.allWritten(ctx)
	}
	if err := rollout.Wait(ctx); err != nil {
		return err
	}
	if r.id == "" { // nothing has changed, so there is no release to evaluate
		if err := r.checkUnchanged(ctx); err != nil {
			return err
		}
		if sites := r.domainStatus(ctx); sites != "" {
			fmt.Fprintln(b.env.Out(), sites)
		}
		return nil
	}
	return r.awaitOutcome(ctx, rollout)
}

// nextStep waits until some of the waiting services may go back, and has the leader change them.
func (b *rollback) nextStep(
	ctx context.Context, rollout *converge.Rollout, waiting map[string][]cluster.Dependency, id string,
) (api.RollbackResponse, error) {
	req := api.RollbackRequest{To: b.response.To.Number, Continue: id}
	isUnmet := func(dep cluster.Dependency) bool { return !rollout.Met(dep.On, compose.Condition(dep.Condition)) }
	_, err := rollout.Until(ctx, func() bool {
		for name, deps := range waiting {
			if !slices.ContainsFunc(deps, isUnmet) {
				req.Ready = append(req.Ready, name)
			}
		}
		return len(req.Ready) > 0
	})
	if err != nil {
		return api.RollbackResponse{}, err
	}
	req.Last = len(req.Ready) == len(waiting)
	return daemonclient.RollBackStack(ctx, b.env.Client(), b.stack, req)
}
