package dockercli

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api/timeout"
)

// waitForConvergence makes a command that writes services wait until they run, and show what they wait for. It also
// adds --dry-run.
func waitForConvergence(rc *recordingCLI, cmd *cobra.Command) {
	addDryRunFlag(cmd)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		detach, err := cmd.Flags().GetBool("detach")
		if err != nil {
			return err
		}
		quiet, err := cmd.Flags().GetBool("quiet")
		quiet = err == nil && quiet // "service scale" has no such flag
		if err := cmd.Flags().Set("detach", "true"); err != nil {
			return err
		}
		rollback, _ := cmd.Flags().GetBool("rollback") // only "service update" has the flag
		rec := rc.recorder()
		rec.Rollback = rollback || cmd.Name() == "rollback"
		if rc.StartDryRun(cmd) {
			if err := run(cmd, args); err != nil {
				return err
			}
			_, err := rc.PrintPlan(cmd.Context(), nil)
			return err
		}
		errs := []error{run(cmd, args)}
		if detach {
			return errs[0]
		}
		w := rc.Waiter()
		for _, id := range rec.Written {
			errs = append(errs, w.Service(cmd.Context(), id, quiet))
		}
		if err := errors.Join(errs...); err != nil {
			return err
		}
		w.AwaitStops(cmd.Context(), quiet)
		return nil
	}
}

// addTimeouts adds --timeout to the subcommands of a noun that wait, always or with --wait.
func addTimeouts(noun *cobra.Command) {
	for _, sub := range noun.Commands() {
		switch {
		case slices.Contains(waitingCommands, noun.Name()+" "+sub.Name()):
			addTimeout(sub, "Wait up to this long, such as 5m, instead of giving up early when tasks keep failing or "+
				"cannot be scheduled (0 for no limit)")
		case sub.Flags().Lookup(flagWait) != nil:
			addTimeout(sub, "Like --wait, but fail after this time, such as 5m (0 for no limit)")
		}
	}
}

func addTimeout(cmd *cobra.Command, usage string) {
	var limit timeout.Limit
	cmd.Flags().Var(&limit, timeout.Flag, usage)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed(timeout.Flag) {
			return run(cmd, args)
		}
		if wait := cmd.Flags().Lookup(flagWait); wait != nil && !wait.Changed {
			if err := wait.Value.Set("true"); err != nil {
				return err
			}
		}
		return limit.Run(timeout.MarkSet(cmd.Context()), func(ctx context.Context) error {
			cmd.SetContext(ctx)
			return run(cmd, args)
		})
	}
}
