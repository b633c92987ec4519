package dockercli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// addDrainLosses makes a drain list the anonymous volumes and writable files that a node older than 0.8 loses. That
// comes first, because --move-volumes already moves replicas.
func addDrainLosses(rc *recordingCLI, update *cobra.Command) {
	run := update.RunE
	update.RunE = func(cmd *cobra.Command, args []string) error {
		if drains(cmd) {
			ctx, cancel := context.WithTimeout(cmd.Context(), nodeWarningsTimeout)
			losses, _ := daemonclient.DrainLosses(ctx, rc.recorder(), args[0]) // such data never blocks a drain
			cancel()
			for _, loss := range losses {
				fmt.Fprintln(rc.Err(), "Warning:", loss)
			}
		}
		return run(cmd, args)
	}
}
