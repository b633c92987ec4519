package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// A release is one deployment or rollback in a stack's history. The command sends the leader reports of its state,
// periodically and at the end. Of concurrent deployments, the one that began last wins: it overtakes the others.

// reportTimeout limits a report, which may wait for slow disks. The last one follows the command's own time limit, or
// Ctrl-C.
const reportTimeout = 15 * time.Second

// release records a deployment in the history of its stack. The zero release records nothing.
type release struct {
	// rollsBack is --rollback-on-failure; limit is --timeout, which the rollback gets once more.
	rollsBack bool
	limit     timeout.Limit

	env       Env
	stack, id string
	number    int
	written   bool
	isCanary  bool
	began     time.Time
	// since is when it began by the leader's clock, and outcome is what the leader has last said about it.
	since   time.Time
	outcome api.ReleaseOutcome
	// closedPorts has the published ports that did not respond at its end, by service ID.
	closedPorts map[string][]swarm.PortConfig
	// rollout is set once its services are ready, and the leader has accepted it.
	rollout *converge.Rollout
	// overtakenBy is the number of a newer release, once a report has told of one.
	overtakenBy int
	edits       edits
	notes       noteLog
	// takesOver is set once a node was asked to stop Compose's containers.
	takesOver bool
	// goBack, if set, replaces the rollback: it undoes a takeover.
	goBack func(context.Context) error
}

// record runs deploy as a release of the stack.
func (r *release) record(ctx context.Context, d *deployment, deploy func(context.Context) error) error {
	r.env, r.stack = d.env, d.name
	if err := r.begin(ctx, beginRequest(d)); err != nil {
		return advice.Add(err, "%s", d.leftBehind())
	}
	report, err := r.run(ctx, d.Detach, deploy)
	switch {
	case r.overtakenBy != 0, apierror.Overtaken.Caused(err): // the stack is another command's now
	case err != nil && errors.Is(ctx.Err(), context.Canceled):
		return Interrupted(strings.TrimSpace(r.whatContinues() + "\n" + r.undoHint(ctx)))
	case errors.Is(err, converge.ErrUnknown):
		return timeout.Explained{Err: advice.Add(err, "%s", r.whatContinues())}
	case report.State != cluster.ReleaseFailed:
	case r.rollsBack:
		return r.undo(ctx, err, d.Quiet)
	case r.rollbackMayHelp(ctx):
		return r.withSummary(ctx, r.awaitFailureAction(ctx, err),
			"To roll back the whole deployment, run 'miniswarm stack rollback "+r.stack+"'.")
	default:
		return r.withSummary(ctx, err, deployAgain)
	}
	return err
}

// run does the work of a release that has begun. It returns the last report.
// If another release overtakes it, the leader refuses its writes, and the work ends.
func (r *release) run(
	ctx context.Context, detached bool, work func(context.Context) error,
) (report api.ReleaseReport, err error) {
	working, stop := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		r.keepReporting(working)
		stop()
	})
	err = work(daemonclient.ForRelease(working, r.id))
	if err == nil {
		r.edits.check(working, r.env)
		err = r.edits.failure()
	}
	stop()
	reporter.Wait()
	_, explained := errors.AsType[timeout.Explained](err)
	if err != nil && !explained && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = context.Cause(ctx) // err names only the request that was interrupted
	}
	r.written = r.written || err == nil
	report = outcomeOf(ctx, err, detached)
	report.Unchecked = r.outcome.Unchecked
	// Also without an error: the replicas that it has seen running may be those of the newer release.
	recorded := r.end(ctx, report)
	if r.overtakenBy != 0 {
		err = fmt.Errorf("overtaken by release %d of stack %s, started by another command", r.overtakenBy, r.stack)
		err = advice.Add(timeout.Explained{Err: err},
			"This command made no further changes. For that release, see 'miniswarm stack history %s'.", r.stack)
	}
	if err == nil && r.outcome.State == cluster.ReleaseSuperseded && recorded.OvertakenBy == 0 {
		err = fmt.Errorf("another command has changed or removed stack %s before this release was checked; "+
			"'miniswarm stack history %[1]s' shows its state", r.stack)
	}
	if recorded.ID != "" { // one that has changed nothing is part of the release before it
		r.number = cmp.Or(recorded.Number, r.number-1)
	}
	r.isCanary = recorded.State == cluster.ReleaseCanary
	if err == nil && r.rollout != nil { // after the last report, so that a slow stop holds up no other release
		r.rollout.AwaitStops(ctx)
	}
	return report, err
}

// beginRequest returns the names of the services, and what a rollback has to know of depends_on.
func beginRequest(d *deployment) (req api.BeginRequest) {
	req.Freed, req.Once = d.freedBridges(), d.awaitedMigrations()
	for _, spec := range d.specs.Services {
		req.Services = append(req.Services, spec.Name)
	}
	for _, key := range slices.Sorted(maps.Keys(d.stack.Depends)) {
		for _, dep := range d.stack.Depends[key] {
			on := compose.ServiceName(d.name, dep.Service)
			req.DependsOn = append(req.DependsOn,
				cluster.Dependency{Service: compose.ServiceName(d.name, key), On: on, Condition: string(dep.Condition)})
		}
	}
	return req
}

// awaitedMigrations names the services that others wait for to complete.
func (f *facts) awaitedMigrations() (names []string) {
	for _, key := range slices.Sorted(maps.Keys(f.stack.Depends)) {
		for _, dep := range f.stack.Depends[key] {
			if dep.Condition == compose.Completed {
				names = append(names, compose.ServiceName(f.name, dep.Service))
			}
		}
	}
	return names
}

func (r *release) begin(ctx context.Context, req api.BeginRequest) error {
	begun, err := daemonclient.BeginRelease(ctx, r.env.Client(), r.stack, req)
	if err != nil {
		return fmt.Errorf("cannot record the deployment in the history of stack %s: %w", r.stack, err)
	}
	r.id, r.number, r.since = begun.ID, begun.Number, begun.Time
	return nil
}

// keepReporting tells the cluster that the command still works, until ctx ends or the release is overtaken.
func (r *release) keepReporting(ctx context.Context) {
	for r.overtakenBy == 0 && retry.Sleep(ctx, api.ReportInterval) {
		response, _ := r.send(ctx, api.ReleaseReport{State: cluster.ReleaseDeploying}) // the next report retries
		r.noteOvertaken(response)
	}
}

// noteOvertaken reads the response to a report. A lower number is no newer release: the history has forgotten this one,
// and any that followed, because they had changed nothing.
func (r *release) noteOvertaken(response api.Release) {
	if response.OvertakenBy >= r.number {
		r.overtakenBy = response.OvertakenBy
	}
}

// isOvertaken asks the history, which knows before the next periodic report does.
func (r *release) isOvertaken(ctx context.Context) bool {
	return r.id != "" && slices.ContainsFunc(r.history(ctx), func(o api.Release) bool { return o.Number > r.number })
}

// allWritten says that only the wait is left, so that the leader finds the outcome if the command is killed.
func (r *release) allWritten(ctx context.Context) {
	if r.written = true; r.id != "" {
		_, _ = r.send(ctx, api.ReleaseReport{State: cluster.ReleaseDeploying, Written: true}) // end repeats it
	}
}

func (r *release) send(ctx context.Context, report api.ReleaseReport) (api.Release, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if report.Written { // not in the periodic reports, which run concurrently with the check
		report.Withheld = r.edits.withheld
	}
	return daemonclient.ReportRelease(ctx, r.env.Client(), r.stack, r.id, report)
}

// outcomeOf returns what a command that has ended with err knows about its release.
func outcomeOf(ctx context.Context, err error, detached bool) api.ReleaseReport {
	switch {
	case err == nil && !detached:
		return api.ReleaseReport{State: cluster.ReleaseSucceeded}
	case err == nil, errors.Is(err, converge.ErrUnknown),
		errors.Is(err, context.Canceled), errors.Is(ctx.Err(), context.Canceled):
		return api.ReleaseReport{State: cluster.ReleaseInterrupted}
	}
	return api.ReleaseReport{State: cluster.ReleaseFailed, Reason: apierror.WithoutRPCCode(err.Error())}
}

// end sends the last report, and returns the release as the history has it.
func (r *release) end(ctx context.Context, report api.ReleaseReport) api.Release {
	report.Written, report.Notes = r.written, r.notes.current
	recorded, err := r.send(context.WithoutCancel(ctx), report)
	// Only the response tells whether the replicas that run are this release's, so it is worth waiting for an election.
	for range 2 {
		if err != nil && report.State == cluster.ReleaseSucceeded && retry.Sleep(ctx, time.Second) {
			recorded, err = r.send(ctx, report)
		}
	}
	if err != nil {
		fmt.Fprintf(r.env.Err(), "The cluster has not confirmed the end of the release; "+
			"'miniswarm stack history %s' will show what the leader finds: %s\n", r.stack, r.env.Describe(err))
	}
	r.noteOvertaken(recorded)
	return recorded
}

// undo performs the automatic rollback of --rollback-on-failure. It prints the failure, and returns an error that
// describes the stack's state.
func (r *release) undo(ctx context.Context, failure error, quiet bool) error {
	fmt.Fprintf(r.env.Err(), "%s\n%s.\n", r.env.Describe(failure), r.summary("failed after"))
	deployment := ctx
	// The deployment's time limit does not apply, but Ctrl-C must still end the wait.
	if r.limit != 0 {
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(context.WithoutCancel(ctx), os.Interrupt, syscall.SIGTERM)
		defer stop()
	}
	err := r.limit.Run(ctx, func(ctx context.Context) error {
		return r.waiter(ctx).AwaitMigrations(ctx, filterOf(r.stack), deployment.Done())
	})
	switch command := r.undoCommand(); {
	case ctx.Err() != nil, errors.Is(deployment.Err(), context.Canceled):
		return timeout.Explained{Err: Interrupted("Nothing was rolled back; to do that, run " + command + ".")}
	case err != nil:
		return r.withNextStep(ctx, fmt.Errorf("the deployment failed, and was not rolled back: %w", err),
			"Once 'miniswarm stack ps "+r.stack+"' shows no running migration, deploy again or run "+command+".")
	}
	if r.goBack != nil && !r.isOvertaken(ctx) {
		return timeout.Explained{Err: r.goBack(ctx)} // without the time limit, which would leave the site down
	}
	b := rollback{env: r.env, stack: r.stack, request: api.RollbackRequest{Undo: r.id}, quiet: quiet}
	err = r.limit.Run(ctx, b.run)
	switch to := b.response.To.Number; {
	case err == nil:
		r.outcome.Broken = nil
		err = fmt.Errorf("the deployment failed; stack %s was rolled back to release %d%s", r.stack, to, b.exceptions())
	case to == 0:
		err = fmt.Errorf("the deployment failed, and was not rolled back: %w", err)
	case ctx.Err() != nil:
		return timeout.Explained{Err: Interrupted(fmt.Sprintf("Any changes that the rollback has sent continue; "+
			"to finish it, run 'miniswarm stack rollback %s %d'.", r.stack, to))}
	default:
		r.printSetAside(ctx)
		return timeout.Explained{Err: fmt.Errorf("the rollback to release %d did not succeed either: %w", to, err)}
	}
	return r.withNextStep(ctx, err, deployAgain)
}
