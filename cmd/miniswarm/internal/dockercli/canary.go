package dockercli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/client/deploy"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// addCanaryFlag adds --canary to "service update". Without it, the command finishes a canary.
func addCanaryFlag(rc *recordingCLI, cmd *cobra.Command) {
	var replicas deploy.CanarySize
	cmd.Flags().Var(&replicas, "canary", "Give only this many replicas the new version, until an update without this flag")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if replicas == 0 && changesOnlySettings(cmd.Flags()) {
			return run(cmd, args)
		}
		ctx, err := replicas.Announce(cmd.Context(), rc.Client())
		if err != nil {
			return err
		}
		cmd.SetContext(ctx)
		if err := run(cmd, args); err != nil || replicas == 0 || rc.recorder().plan != nil {
			return err
		}
		fmt.Fprintf(rc.Out(), "The update of service %s stops at a canary of %s.\n%s\n", args[0], replicas.Text(),
			deploy.CanarySteps("service rollback "+args[0]))
		return nil
	}
}

// changesOnlySettings reports whether the flags change something, such as the number of replicas or a label, but do not
// describe a version. The spec cannot tell: it is the same if a command is repeated.
func changesOnlySettings(flags *pflag.FlagSet) bool {
	var hasSetting, hasVersion bool
	flags.Visit(func(f *pflag.Flag) {
		group, _, _ := strings.Cut(f.Name, "-")
		hasName := func(s *settings.Setting) bool { return s.Name == f.Name }
		isOwn := slices.ContainsFunc(settings.Of(settings.Service), hasName)
		switch {
		case slices.Contains([]string{"detach", "quiet", "no-resolve-image", flagDryRun, timeout.Flag}, f.Name):
		case isOwn, f.Name == "replicas", f.Name == "with-registry-auth",
			slices.Contains([]string{"label", "domain", "update", "rollback"}, group):
			hasSetting = true
		default:
			hasVersion = true
		}
	})
	return hasSetting && !hasVersion
}
