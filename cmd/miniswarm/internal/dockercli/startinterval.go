package dockercli

import (
	"fmt"

	"github.com/docker/cli/cli/command"
	"github.com/docker/docker/api/types/versions"
	"github.com/spf13/cobra"
)

// noteIgnoredStartInterval says that the flag gets lost if the daemon offers the API version of an old engine.
func noteIgnoredStartInterval(dc command.Cli, cmd *cobra.Command) {
	runBefore(cmd, func(cmd *cobra.Command) error {
		if !cmd.Flags().Changed("health-start-interval") {
			return nil
		}
		dc.Client().NegotiateAPIVersion(cmd.Context())
		if version := dc.Client().ClientVersion(); versions.LessThan(version, "1.44") {
			fmt.Fprintf(dc.Err(),
				"--health-start-interval is ignored: it needs Docker Engine 25 (API 1.44); this node has API %s\n", version)
		}
		return nil
	})
}
