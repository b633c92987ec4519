// Package image has the command "miniswarm image", for the images stored in the cluster.
package image

import (
	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/image/imagebuild"
)

// CLI is the environment of the subcommands.
type CLI interface {
	command.Cli
	imagebuild.Env
}

// Command returns "image".
func Command(dc CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use: "image", Short: "Manage images stored in the cluster", Args: cli.NoArgs,
		RunE: command.ShowHelp(dc.Err()),
	}
	cmd.AddCommand(pushCommand(dc), listCommand(dc), removeCommand(dc))
	return cmd
}
