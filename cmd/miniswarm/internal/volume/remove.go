package volume

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
)

func removeCommand(dc CLI) *cobra.Command {
	var req volumelist.RemoveRequest
	cmd := &cobra.Command{
		Use: "rm [OPTIONS] VOLUME [VOLUME...]", Aliases: []string{"remove"},
		Short: "Remove volumes, or their outdated or standby copies",
		Args:  cli.RequiresMinArgs(1), ValidArgsFunction: completeVolumes(dc),
		Example: "  miniswarm volume rm shop_db\n  miniswarm volume rm --outdated shop_db\n" +
			"  miniswarm volume rm --node vm2 --dry-run cache",
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, node := range req.Nodes {
				if node == "" {
					return errors.New("--node is empty; specify a node name or ID")
				}
			}
			var errs []error
			for _, name := range names {
				errs = append(errs, remove(cmd.Context(), dc, name, req))
			}
			return errors.Join(errs...)
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&req.Nodes, "node", nil, "Remove the volume from this node (repeatable)")
	f.BoolVar(&req.Outdated, "outdated", false, "Remove only outdated copies left by moves")
	f.BoolVar(&req.Standby, "spare", false, "Remove only standby copies and their schedules")
	f.BoolVar(&req.DryRun, "dry-run", false, "Show what would be removed without making changes")
	f.BoolVarP(&req.Force, "force", "f", false,
		"Force removal despite a reported risk; forget the volume if its node is gone")
	return cmd
}

func remove(ctx context.Context, dc CLI, name string, req volumelist.RemoveRequest) error {
	if name == "" || name == "." || name == ".." { // they would change the path of the request
		return fmt.Errorf("%q is not a valid volume name; see 'miniswarm volume ls'", name)
	}
	body, err := daemonclient.Do(ctx, dc.Client(), api.RemoveVolume.Method(), api.RemoveVolume.Path(name), req)
	if err != nil {
		return err
	}
	var response volumelist.RemoveResponse
	if err := json.Unmarshal(body, &response); err != nil {
		return daemonclient.AdviseVersions(fmt.Errorf("cannot read what was removed of volume %s: %w", name, err))
	}
	for _, e := range response.Removed {
		fmt.Fprintln(dc.Out(), removalText(e, req.DryRun))
	}
	for _, note := range response.Notes {
		fmt.Fprintln(dc.Out(), note)
	}
	if response.Error != "" {
		return errors.New(response.Error)
	}
	return nil
}

func removalText(e volumelist.Entry, dryRun bool) string {
	removed, forgot := "Removed", "Forgot"
	if dryRun {
		removed, forgot = "Would remove", "Would forget"
	}
	switch {
	case e.Unreachable():
		return fmt.Sprintf("%s %s. The data stays on that disk.", forgot, e)
	case e.TaskContainers > 0:
		return fmt.Sprintf("%s %s, and %s of old tasks with their logs.", removed, e,
			humanize.Count(e.TaskContainers, "stopped container"))
	}
	return fmt.Sprintf("%s %s.", removed, e)
}
