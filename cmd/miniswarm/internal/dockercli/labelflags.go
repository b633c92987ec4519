package dockercli

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cluster"
)

// labelFlags are the flags of "service create" and "service update" that are stored as labels of the service.
var labelFlags = map[string]string{
	"schedule":          cluster.LabelSchedule,
	"schedule-timezone": cluster.LabelScheduleTimezone,
	"schedule-overlap":  cluster.LabelScheduleOverlap,
	"stay-with-volumes": cluster.LabelStayWithVolumes,
}

// addLabelFlags adds labelFlags to a command. They work through Docker's own flags for labels.
func addLabelFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	schedule := f.String("schedule", "", `Run the job at the times of a cron expression, such as "0 3 * * *"`)
	f.String("schedule-timezone", "", "Time zone of the schedule, such as Europe/Berlin (default UTC)")
	f.String("schedule-overlap", "",
		`If the last run is still going: "skip" the new run (default), "queue" it, or "replace" the last one`)
	f.Bool("stay-with-volumes", true, "Keep each replica on the node that has its local volumes")
	runBefore(cmd, func(cmd *cobra.Command) (err error) {
		create := cmd.Name() == "create"
		if create && *schedule != "" && !f.Changed("mode") {
			err = f.Set("mode", "replicated-job")
		}
		for flag, label := range labelFlags {
			switch value := f.Lookup(flag).Value.String(); {
			case !f.Changed(flag), create && value == "":
			case create:
				err = errors.Join(err, f.Set("label", label+"="+value))
			case value == "":
				err = errors.Join(err, f.Set("label-rm", label))
			default:
				err = errors.Join(err, f.Set("label-add", label+"="+value))
			}
		}
		return err
	})
}
