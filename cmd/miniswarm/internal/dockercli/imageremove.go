package dockercli

import (
	"errors"
	"fmt"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

func newImageRemoveCommand(dc imageCLI) *cobra.Command {
	return &cobra.Command{
		Use: "rm IMAGE [IMAGE...]", Aliases: []string{"remove"}, Short: "Remove images from the cluster",
		Long: `Remove images from the cluster, by name or ID. An image is deleted with its last
tag. If a service or a rollback needs it, it is untagged now and deleted later.`,
		Args:    cli.RequiresMinArgs(1),
		Example: "  miniswarm image rm myapp:1",
		ValidArgsFunction: func(cmd *cobra.Command, _ []string, _ string) (names []string, _ cobra.ShellCompDirective) {
			images, _ := daemonclient.Images(cmd.Context(), dc.Client()) // a completion shows no errors
			for _, image := range images {
				names = append(names, image.Names...)
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			var errs []error
			for _, ref := range args {
				removed, err := daemonclient.RemoveImage(cmd.Context(), dc.Client(), ref)
				for _, name := range removed.Untagged {
					fmt.Fprintln(dc.Out(), "Untagged:", name)
				}
				for _, id := range removed.Deleted {
					fmt.Fprintln(dc.Out(), "Deleted:", id)
				}
				for _, note := range removed.Notes {
					fmt.Fprintln(dc.Err(), note)
				}
				errs = append(errs, err)
			}
			return errors.Join(errs...)
		},
	}
}
