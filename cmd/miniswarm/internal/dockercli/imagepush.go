package dockercli

import (
	"fmt"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/client/imagebuild"
)

func newImagePushCommand(dc imageCLI) *cobra.Command {
	var quiet bool
	cmd := &cobra.Command{
		Use: "push [OPTIONS] IMAGE [IMAGE...]", Short: "Push local Docker images to the cluster",
		Long: `Push local Docker images to the cluster, which stores them on its managers.
Services can then use them by name, without a registry. Only missing layers are
uploaded.`,
		Args: cli.RequiresMinArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
		Example: "  miniswarm image push myapp:1\n  miniswarm -H ssh://deploy@vm1 image push myapp:1",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			names := make([]string, len(args))
			for i, arg := range args {
				if names[i], err = imagebuild.Tagged(arg); err != nil {
					return err
				}
			}
			stored, err := daemonclient.Images(cmd.Context(), dc.Client())
			if err != nil {
				return err
			}
			for _, name := range names {
				pusher := imagebuild.Pusher{Env: dc, Stored: stored, Quiet: quiet}
				pushed, err := pusher.Push(cmd.Context(), []string{name}, []string{name})
				if err != nil {
					return err
				}
				if quiet {
					fmt.Fprintln(dc.Out(), pushed.Image.ID)
				}
			}
			return nil
		},
	}
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "Only display digests")
	return cmd
}
