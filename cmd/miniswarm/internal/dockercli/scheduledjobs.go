package dockercli

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/formatter"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/service/jobschedule"
)

// listRuns returns "service runs", which lists the runs of a cron job or batch job.
func listRuns(dc command.Cli) *cobra.Command {
	return &cobra.Command{
		Use:               "runs JOB",
		Short:             "Show the recent runs and next run of a scheduled job",
		Args:              cli.ExactArgs(1),
		Example:           "  miniswarm service runs backup",
		ValidArgsFunction: completeServices(dc),
		RunE: func(cmd *cobra.Command, args []string) error {
			svc, _, err := dc.Client().ServiceInspectWithRaw(cmd.Context(), args[0], swarm.ServiceInspectOptions{})
			if err != nil {
				return err
			}
			schedule, _ := jobschedule.Parse(svc.Spec.Labels)
			if schedule == nil {
				return fmt.Errorf("service %s has no schedule; for its tasks, run 'miniswarm service ps %[1]s'", args[0])
			}
			tasks, err := tasklist.Get(cmd.Context(), dc.Client(), "service", svc.ID)
			if err != nil {
				return fmt.Errorf("cannot list the tasks of job %s: %w", args[0], err)
			}
			fmt.Fprintln(dc.Out(), converge.NextRun(svc, schedule, time.Now()))
			return printRuns(dc.Out(), tasks, svc.Spec.Mode.GlobalJob != nil, time.Now().In(schedule.Zone))
		},
	}
}

// printRuns prints a line for each run that has tasks, the newest first, with times in the zone of now.
func printRuns(out io.Writer, tasks []swarm.Task, global bool, now time.Time) error {
	slices.SortFunc(tasks, func(a, b swarm.Task) int { return a.CreatedAt.Compare(b.CreatedAt) })
	runs := make(map[uint64][]swarm.Task)
	for _, t := range tasks {
		if t.JobIteration != nil {
			runs[t.JobIteration.Index] = append(runs[t.JobIteration.Index], t)
		}
	}
	table := screen.Table(out)
	fmt.Fprintln(table, "RUN\tSTARTED\tDURATION\tRESULT\tTASK\tERROR")
	for _, run := range slices.Backward(slices.Sorted(maps.Keys(runs))) {
		start, end := runs[run][0].CreatedAt, time.Time{}
		for _, t := range runs[run] {
			if !tasklist.HasEnded(t.Status.State) {
				end = now
			} else if t.Status.Timestamp.After(end) {
				end = t.Status.Timestamp
			}
		}
		t := decisiveTask(runs[run], global)
		fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%s\t%s\n", run, start.In(now.Location()).Format(converge.RunTimeFormat),
			max(0, end.Sub(start)).Round(time.Second), t.Status.State, formatter.TruncateID(t.ID), t.Status.Err)
	}
	return table.Flush()
}

// decisiveTask returns the task whose state is the result of a run: one that has not ended, or else the last one of a
// slot that has not completed, or else a completed one. The tasks are sorted by age.
func decisiveTask(tasks []swarm.Task, global bool) (decisive swarm.Task) {
	slot := func(t swarm.Task) string {
		if global {
			return t.NodeID
		}
		return strconv.Itoa(t.Slot)
	}
	completed := make(map[string]bool)
	for _, t := range tasks {
		if t.Status.State == swarm.TaskStateComplete {
			completed[slot(t)], decisive = true, t
		}
	}
	for _, t := range tasks {
		if completed[slot(t)] {
			continue
		}
		if decisive = t; !tasklist.HasEnded(t.Status.State) && t.DesiredState != swarm.TaskStateShutdown {
			break
		}
	}
	return decisive
}
