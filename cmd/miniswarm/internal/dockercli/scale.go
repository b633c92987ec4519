package dockercli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// adaptScale makes "service scale" wait for the replicas. On a terminal it then lists the tasks that it has stopped.
// Docker's own command sends the new number of replicas to the daemon, as an update of the service.
func adaptScale(rc *recordingCLI, cmd *cobra.Command) {
	adviseOnScale(rc, cmd)
	waitForConvergence(rc, cmd)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		detach, _ := cmd.Flags().GetBool("detach")
		dryRun, _ := cmd.Flags().GetBool(flagDryRun)
		if detach || dryRun || !rc.Cli.Err().IsTerminal() {
			return run(cmd, args)
		}
		var before []stoppedTask
		for _, arg := range args {
			name, _, _ := strings.Cut(arg, "=")
			before = append(before, runningTasks(cmd.Context(), rc.recorder().APIClient, name)...)
		}
		err := run(cmd, args)
		if cmd.Context().Err() == nil { // otherwise no task can be looked up, and all would count as stopped
			printStopped(cmd.Context(), rc, before)
		}
		return err
	}
}

// printStopped prints those of the tasks that no longer run or are to run.
func printStopped(ctx context.Context, rc *recordingCLI, before []stoppedTask) {
	running := make(map[string]bool) // ids of tasks, and of the services that were asked for
	for _, s := range before {
		if running[s.service] {
			continue
		}
		running[s.service] = true
		for _, t := range runningTasks(ctx, rc.recorder().APIClient, s.service) {
			running[t.id] = true
		}
	}
	for _, s := range before {
		if !running[s.id] {
			fmt.Fprintln(rc.Err(), s.describe("Stopped"))
		}
	}
}
