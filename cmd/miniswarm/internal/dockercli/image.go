package dockercli

import (
	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/client/imagebuild"
)

// imageCLI is the environment of the subcommands of "image".
type imageCLI interface {
	command.Cli
	imagebuild.Env
}

func newImageCommand(base command.Cli) *cobra.Command {
	dc := base.(imageCLI)
	cmd := &cobra.Command{
		Use: "image", Short: "Manage images stored in the cluster", Args: cli.NoArgs,
		RunE: command.ShowHelp(dc.Err()),
	}
	cmd.AddCommand(newImagePushCommand(dc), newImageListCommand(dc), newImageRemoveCommand(dc))
	return cmd
}
