// Package stack has the commands "stack deploy", "rollback", "history" and "config". They parse flags and read files;
// package deploy does the work.
package stack

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"github.com/docker/cli/cli/command"

	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/client/deploy"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// CLI is the environment of the commands.
type CLI interface {
	command.Cli
	deploy.Env
	// StartDryRun makes the client collect changes instead of making them, if the command has --dry-run.
	StartDryRun(*cobra.Command) bool
}

// DeployCommand returns "stack deploy". The caller adds --dry-run and --timeout.
func DeployCommand(dc CLI) *cobra.Command {
	var opts deploy.Options
	cmd := &cobra.Command{
		Use: "deploy [OPTIONS] [STACK]", Aliases: []string{"up"},
		Short: "Deploy a new stack or update an existing stack",
		Args:  cli.RequiresMaxArgs(1),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := readDeployFlags(cmd, &opts); err != nil {
				return err
			}
			opts.DryRun = dc.StartDryRun(cmd)
			return deploy.Run(cmd.Context(), dc, opts, func(o compose.Options) (*compose.Stack, error) {
				return loadNamedStack(dc, cmd, o)
			})
		},
	}
	addComposeFlags(cmd)
	f := cmd.Flags()
	f.BoolVar(&opts.RollbackOnFailure, "rollback-on-failure", false,
		"Roll back to the last successful release if the deployment fails")
	f.Var(&opts.Canary, "canary",
		"Give only this many replicas of each changed service the new version, until a deployment without this flag")
	f.BoolVar(&opts.SendAuth, "with-registry-auth", false, "Send registry authentication details to Swarm agents")
	f.BoolVar(&opts.Build, "build", false,
		"Build images even if they already exist")
	f.BoolVar(&opts.Prune, "prune", false,
		"Remove services that are no longer in the Compose files, or whose profile is not active")
	f.BoolVar(&opts.Force, "force", false,
		"Deploy despite signs of a different project, a second writer or an unsafe takeover")
	f.BoolVar(&opts.SendFiles, "send-files", false,
		"Upload the project's files and read-only directories even if they exist on the nodes")
	f.BoolVar(&opts.TakeOver, "take-over", false,
		"Stop the project's Docker Compose containers, and start the stack on their data")
	f.StringVar(&opts.ResolveImage, "resolve-image", "always",
		`Query the registry to resolve image digest and supported platforms ("always", "changed", "never")`)
	f.BoolVarP(&opts.Detach, "detach", "d", false,
		"Do not wait for services to converge or for depends_on conditions")
	f.BoolVarP(&opts.Quiet, "quiet", "q", false, "Suppress progress output")
	return cmd
}

// readDeployFlags completes the options, and refuses invalid ones before anything is built.
func readDeployFlags(cmd *cobra.Command, opts *deploy.Options) error {
	if opts.Detach && opts.RollbackOnFailure {
		return errors.New("--rollback-on-failure waits for the outcome, so it cannot be used with --detach")
	}
	if !slices.Contains([]string{"always", "changed", "never"}, opts.ResolveImage) {
		return fmt.Errorf("invalid --resolve-image %q: use always, changed or never", opts.ResolveImage)
	}
	opts.OverridesPullPolicy = cmd.Flags().Changed("resolve-image")
	if f := cmd.Flags().Lookup(timeout.Flag); f != nil {
		return opts.Timeout.Set(f.Value.String())
	}
	return nil
}

func loadNamedStack(dc CLI, cmd *cobra.Command, opts compose.Options) (*compose.Stack, error) {
	stack, err := loadStack(dc, cmd, opts)
	if err != nil {
		return nil, err
	}
	if stack.Name == "" && cmd.Flags().NArg() == 0 {
		return nil, errors.New("the stack has no name: give one as an argument, or as \"name:\" in the Compose file")
	}
	return stack, ValidNames(cmd, append([]string{stack.Name}, cmd.Flags().Args()...))
}

// ValidNames refuses empty names. It checks the arguments of a command.
func ValidNames(_ *cobra.Command, names []string) error {
	for _, name := range names {
		if strings.Trim(name, "'\" \t\r\n") == "" {
			return fmt.Errorf("invalid stack name %q: it must not be empty", name)
		}
	}
	return nil
}
