package stack

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/client/deploy"
)

// RollbackCommand returns "stack rollback". The caller adds --dry-run.
func RollbackCommand(dc CLI) *cobra.Command {
	var opts deploy.RollbackOptions
	cmd := &cobra.Command{
		Use: "rollback [OPTIONS] STACK [RELEASE]", Short: "Roll back a stack to an earlier release",
		Long: "Restore the images, settings, files, secrets and configs of an earlier release.\n" +
			"RELEASE is a number from 'miniswarm stack history'; the default is the last\n" +
			"successful release before the newest one. Data is not rolled back, and jobs and\n" +
			"migrations do not run again.",
		Args: cli.RequiresRangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := ValidNames(cmd, args[:1]); err != nil {
				return err
			}
			if opts.Stack = args[0]; len(args) > 1 {
				opts.To, err = strconv.Atoi(strings.TrimLeft(args[1], "#v"))
				if err != nil || opts.To < 1 {
					return fmt.Errorf("invalid release %q: use a number from 'miniswarm stack history %s'",
						args[1], opts.Stack)
				}
			}
			opts.DryRun, _ = cmd.Flags().GetBool("dry-run")
			return deploy.RollBack(cmd.Context(), dc, opts)
		},
	}
	cmd.Flags().BoolVarP(&opts.Detach, "detach", "d", false,
		"Do not wait for services to converge or for depends_on conditions")
	cmd.Flags().BoolVarP(&opts.Quiet, "quiet", "q", false, "Suppress progress output")
	return cmd
}
