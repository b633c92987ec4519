package volume

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/docker/cli/cli"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// This file has the command for moving a volume, and the replicas that use it, to another node.

// transferOptions are those that "move" and "copy" share.
type transferOptions struct {
	api.TransferRequest
	detach, cancel, quiet bool
}

func (o *transferOptions) addFlags(f *pflag.FlagSet) {
	f.StringVar(&o.From, "from", "", "Source node, if several nodes have a volume with this name")
	f.BoolVar(&o.DryRun, "dry-run", false, "Show the size, free space and affected replicas without making changes")
	f.BoolVarP(&o.detach, "detach", "d", false, "Exit immediately instead of waiting for completion")
	f.BoolVar(&o.cancel, "cancel", false, "Cancel the volume's move or copy in progress")
	f.BoolVarP(&o.quiet, "quiet", "q", false, "Suppress progress output")
}

func (o *transferOptions) args(cmd *cobra.Command, args []string) error {
	if o.cancel {
		return cli.RequiresRangeArgs(1, 2)(cmd, args)
	}
	return cli.ExactArgs(2)(cmd, args)
}

func moveCommand(dc CLI) *cobra.Command {
	var o transferOptions
	cmd := &cobra.Command{
		Use: "move [OPTIONS] VOLUME NODE", Aliases: []string{"mv"},
		Short: "Move a volume, and the replicas that use it, to another node",
		Args:  o.args, ValidArgsFunction: completeTransfer(dc),
		Example: "  miniswarm volume move shop_db vm2\n  miniswarm volume move shop_db vm3 --from-copy --dry-run",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case o.Force && !o.FromCopy:
				return errors.New("--force only applies to --from-copy; a move loses no data")
			case o.From != "" && o.FromCopy:
				return errors.New("--from does not apply to --from-copy, which takes the copy that NODE has")
			}
			return o.run(cmd.Context(), dc, api.MoveVolume, args)
		},
	}
	f := cmd.Flags()
	o.addFlags(f)
	f.BoolVar(&o.FromCopy, "from-copy", false, "Fail over to the copy or import on NODE, abandoning newer data")
	f.BoolVarP(&o.Force, "force", "f", false, "With --from-copy: proceed even if the volume's node is not down")
	return cmd
}

// completeTransfer completes a volume, and then a node.
func completeTransfer(dc CLI) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) (names []string, _ cobra.ShellCompDirective) {
		switch len(args) {
		case 0:
			return completeVolumes(dc)(cmd, args, word)
		case 1:
			nodes, _ := dc.Client().NodeList(cmd.Context(), swarm.NodeListOptions{}) // a shell cannot show errors
			for _, n := range nodes {
				names = append(names, n.Description.Hostname)
			}
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

func (o *transferOptions) run(ctx context.Context, dc CLI, route api.Route, args []string) error {
	name := args[0]
	if strings.Trim(name, ".") == "" { // it would change the path of the request
		return fmt.Errorf("%q is not a valid volume name; see 'miniswarm volume ls'", name)
	}
	if o.cancel {
		if o.DryRun {
			return errors.New("--cancel has no dry run; 'miniswarm volume ls' shows what is in progress")
		}
		return cancelTransfer(ctx, dc, name, o.detach)
	}
	if o.Node = args[1]; strings.TrimSpace(o.Node) == "" {
		return errors.New("NODE is empty; specify a node name or ID")
	}
	response, err := daemonclient.Transfer(ctx, dc.Client(), route, name, o.TransferRequest)
	if err != nil {
		return err
	}
	printPlans(dc.Out(), response, o.DryRun)
	if o.DryRun {
		fmt.Fprintln(dc.Out(), "Dry run: nothing was changed.")
		return nil
	}
	if o.detach {
		return nil
	}
	return followPlans(ctx, dc, response.Plans, o.quiet, false)
}

func cancelTransfer(ctx context.Context, dc CLI, name string, detach bool) error {
	t, err := daemonclient.Read[api.Transfer](ctx, dc.Client(), api.CancelTransfer, nil, name)
	if err != nil {
		return err
	}
	fmt.Fprintf(dc.Out(), "The %s of %s to %s was canceled. The data stays on %s.\n",
		verb(t.Kind), volumesText(t.Volumes), t.To, t.From)
	if detach {
		return nil
	}
	if t, err = awaitTransfer(ctx, dc, t.ID, func(api.Transfer) {}); err != nil {
		return err
	}
	return reportReplicas(dc.Out(), t, t.From)
}

// MoveAll moves the volumes that services use off a node, for "node update --move-volumes". It returns when none is
// left there.
func MoveAll(ctx context.Context, dc CLI, node string, dryRun bool) error {
	for first := true; ; first = false { // a replica may have come to the node during the moves
		response, err := daemonclient.Transfer(ctx, dc.Client(), api.MoveNodeVolumes, node,
			api.TransferRequest{DryRun: dryRun})
		if err != nil {
			return err
		}
		if first && len(response.Plans) == 0 {
			fmt.Fprintf(dc.Out(), "No volume has to move from %s.\n", node)
		}
		if brief := !dryRun && len(response.Plans) > 1; brief {
			fmt.Fprintf(dc.Out(), "Making %d moves. Each stops its replicas for the last pass.\n", len(response.Plans))
			fmt.Fprintf(dc.Out(), "Each leaves outdated data, which 'miniswarm volume ls' lists. To delete it, run:\n"+
				"    miniswarm volume rm --outdated VOLUME... --node %s\n", node)
			printPlans(dc.Out(), api.TransferPlans{Notes: response.Notes}, dryRun)
		} else if first || len(response.Plans) > 0 {
			printPlans(dc.Out(), response, dryRun)
		}
		if dryRun || len(response.Plans) == 0 {
			return nil
		}
		if err := followPlans(ctx, dc, response.Plans, false, true); err != nil {
			return err
		}
	}
}
