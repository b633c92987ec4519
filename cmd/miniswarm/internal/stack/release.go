package stack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/timeout"
	"github.com/miniswarm/miniswarm/internal/advice"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/compose"
)

// reportTimeout limits a report. The last one follows the command's own time limit, or Ctrl-C.
const reportTimeout = 5 * time.Second

// release records a deployment in the history of its stack. The zero release records nothing.
type release struct {
	// rollsBack is --rollback-on-failure; limit is --timeout, which the rollback gets once more.
	rollsBack bool
	limit     timeout.Limit

	dc        CLI
	stack, id string
	written   bool
}

func (r *release) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&r.rollsBack, "rollback-on-failure", false,
		"If the deployment fails, bring back the last release that succeeded")
}

// readFlags refuses flags that contradict each other, before anything is built.
func (r *release) readFlags(cmd *cobra.Command) error {
	if detach, _ := cmd.Flags().GetBool("detach"); detach && r.rollsBack {
		return errors.New("--rollback-on-failure waits for the outcome, so it cannot be used with --detach")
	}
	if f := cmd.Flags().Lookup(timeout.Flag); f != nil {
		return r.limit.Set(f.Value.String())
	}
	return nil
}

// record runs deploy as a release of the stack.
func (r *release) record(ctx context.Context, d *deployment, deploy func(context.Context) error) error {
	r.dc, r.stack = d.dc, d.name
	if err := r.begin(ctx, awaitedToEnd(d)); err != nil {
		return advice.Add(err, "Nothing was created or changed.")
	}
	if r.id == "" {
		return deploy(ctx)
	}
	stop := r.keepReporting(ctx)
	err := deploy(ctx)
	stop()
	r.written = r.written || err == nil
	report := outcomeOf(ctx, err, d.detach)
	kept := r.end(ctx, report)
	switch {
	case report.State == cluster.ReleaseFailed && r.rollsBack:
		return r.undo(ctx, err, d.quiet)
	case report.State == cluster.ReleaseFailed && kept.Number > 1 && len(kept.Changes) > 0:
		return advice.Add(err, "To take back the whole deployment, run 'miniswarm stack rollback %s'.", r.stack)
	}
	return err
}

// awaitedToEnd returns the services whose end others wait for.
func awaitedToEnd(d *deployment) (names []string) {
	for _, deps := range d.stack.Depends {
		for _, dep := range deps {
			if dep.Condition == compose.Completed {
				names = append(names, compose.ServiceName(d.name, dep.Service))
			}
		}
	}
	return names
}

// begin leaves the release without an id if a manager is too old for a history.
func (r *release) begin(ctx context.Context, once []string) error {
	begun, err := daemonclient.BeginRelease(ctx, r.dc.Client(), r.stack, api.BeginRequest{Once: once})
	isOld := apierror.NoSuchRoute.Caused(err) || apierror.NoHistory.Caused(err)
	switch {
	case isOld && r.rollsBack:
		return fmt.Errorf("cannot use --rollback-on-failure: %w", explainOldManager(err))
	case isOld:
		fmt.Fprintf(r.dc.Err(), "This deployment is not recorded for 'stack rollback': %v\n", explainOldManager(err))
	case err != nil:
		return fmt.Errorf("cannot record the deployment in the history of stack %s: %w", r.stack, err)
	}
	r.id = begun.ID
	return nil
}

// explainOldManager words the refusal of a manager that does not have the routes of releases.
func explainOldManager(err error) error {
	if apierror.NoSuchRoute.Caused(err) {
		return errors.New("this manager or the leader runs an older miniswarm, which keeps no history of stacks; " +
			"upgrade miniswarm on the managers")
	}
	return err
}

// keepReporting tells the cluster that the command still works, until stop is called.
func (r *release) keepReporting(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		tick := time.NewTicker(api.ReportInterval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				// The next report makes up for one that fails.
				_, _ = r.send(ctx, api.ReleaseReport{State: cluster.ReleaseDeploying})
			}
		}
	})
	return func() {
		cancel()
		reporter.Wait()
	}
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
	return daemonclient.ReportRelease(ctx, r.dc.Client(), r.stack, r.id, report)
}

// outcomeOf returns what a command that has ended with err knows about its release.
func outcomeOf(ctx context.Context, err error, detached bool) api.ReleaseReport {
	switch {
	case err == nil && !detached:
		return api.ReleaseReport{State: cluster.ReleaseSucceeded}
	case err == nil, errors.Is(err, context.Canceled), errors.Is(ctx.Err(), context.Canceled):
		return api.ReleaseReport{State: cluster.ReleaseInterrupted}
	case ctx.Err() != nil && !errors.Is(err, timeout.ErrExpired):
		err = context.Cause(ctx)
	}
	return api.ReleaseReport{State: cluster.ReleaseFailed, Reason: apierror.WithoutRPCCode(err.Error())}
}

// end sends the last report, and returns the release as the history has it.
func (r *release) end(ctx context.Context, report api.ReleaseReport) api.Release {
	report.Written = r.written
	kept, err := r.send(context.WithoutCancel(ctx), report)
	if err != nil {
		fmt.Fprintf(r.dc.Err(), "The cluster has not confirmed the end of the release; "+
			"'miniswarm stack history %s' will show what the leader finds: %s\n", r.stack, r.dc.Describe(err))
	}
	return kept
}

// undo rolls back after a failure, and returns the failure with what has become of the stack.
func (r *release) undo(ctx context.Context, failure error, quiet bool) error {
	if ctx.Err() != nil { // the time is up, but Ctrl-C must still end the wait
		if !errors.Is(failure, timeout.ErrExpired) {
			failure = context.Cause(ctx)
		}
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(context.WithoutCancel(ctx), os.Interrupt, syscall.SIGTERM)
		defer stop()
	}
	// The user reads the cause while the rollback goes on.
	fmt.Fprintln(r.dc.Err(), r.dc.Describe(failure))
	b := rollback{dc: r.dc, stack: r.stack, request: api.RollbackRequest{Undo: r.id}, quiet: quiet}
	err := r.limit.Run(ctx, b.run)
	switch {
	case err == nil:
		err = fmt.Errorf("the deployment failed; stack %s runs release %d again%s",
			r.stack, b.answer.To.Number, b.exceptions())
	case b.answer.To.Number == 0:
		err = fmt.Errorf("the deployment failed, and was not rolled back: %w", err)
	default:
		err = fmt.Errorf("the deployment failed, and so did the rollback to release %d: %w", b.answer.To.Number, err)
	}
	return timeout.Explained{Err: err}
}
