package dockercli

import (
	"errors"

	"github.com/spf13/cobra"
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
			return rc.PrintPlan(cmd.Context())
		}
		errs := []error{run(cmd, args)}
		if detach {
			return errs[0]
		}
		for _, id := range rec.Written {
			if err := rc.Waiter().Service(cmd.Context(), id, quiet); err != nil {
				errs = append(errs, err)
			}
		}
		return errors.Join(errs...)
	}
}
