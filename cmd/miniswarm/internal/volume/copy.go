package volume

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
)

// This file has "volume copy", which creates or refreshes a standby copy of a volume on another node.

func copyCommand(dc CLI) *cobra.Command {
	var o transferOptions
	var schedule string
	cmd := &cobra.Command{
		Use: "copy [OPTIONS] VOLUME NODE", Short: "Create or refresh a standby copy of a volume on another node",
		Args: o.args, ValidArgsFunction: completeTransfer(dc),
		Example: "  miniswarm volume copy shop_db vm3\n  miniswarm volume copy shop_db vm3 --schedule '*/15 * * * *'\n" +
			"  miniswarm volume copy shop_db vm3 --schedule none",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("schedule") {
				if o.Schedule = &schedule; strings.EqualFold(strings.TrimSpace(schedule), "none") {
					schedule = ""
				}
			}
			switch {
			case o.Timezone != "" && schedule == "":
				return errors.New("--schedule-timezone needs --schedule")
			case o.MaxPause <= 0 && cmd.Flags().Changed("max-pause"):
				return errors.New("--max-pause must be more than 0, such as 30s")
			}
			return o.run(cmd.Context(), dc, api.CopyVolume, args)
		},
	}
	f := cmd.Flags()
	o.addFlags(f)
	f.StringVar(&schedule, "schedule", "", `Refresh the copy on a cron schedule; "none" removes the schedule`)
	f.StringVar(&o.Timezone, "schedule-timezone", "", "Time zone of the schedule, such as Europe/Berlin (default UTC)")
	f.DurationVar(&o.MaxPause, "max-pause", 0, "Maximum time to pause the volume's containers (default 10s)")
	f.BoolVarP(&o.Force, "force", "f", false, "Overwrite a copy of another node's volume, or of a deleted one")
	return cmd
}
