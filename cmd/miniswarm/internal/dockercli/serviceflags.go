package dockercli

import (
	"fmt"
	"os"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/opts"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/versions"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// keepEmptyEntrypoint makes --entrypoint "" of "service create" remove the image's entrypoint, as that of "docker run"
// does. In "service update" it restores the image's, because no other flag can.
func keepEmptyEntrypoint(cmd *cobra.Command) error {
	if f := cmd.Flags().Lookup("entrypoint"); f.Changed && f.Value.String() == "" {
		return f.Value.Set(`""`) // one empty word
	}
	return nil
}

// limitEnvFiles refuses a file of --env-file that is too large. Docker's command would read all of it.
func limitEnvFiles(cmd *cobra.Command) error {
	files, ok := cmd.Flags().Lookup("env-file").Value.(*opts.ListOpts)
	if !ok {
		return nil
	}
	for _, path := range files.GetSlice() {
		if info, err := os.Stat(path); err != nil || info.Size() <= inputfile.MaxBytes {
			continue // Docker's command reports a missing file
		}
		data, err := inputfile.ReadFile(path)
		if err == nil {
			err = inputfile.CheckSize(data)
		}
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// warnIgnoredStartInterval says that the flag gets lost if the daemon offers the API version of an old engine.
func warnIgnoredStartInterval(dc command.Cli, cmd *cobra.Command) {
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

// acceptIDsForRemoval makes --secret-rm and --config-rm of "service update" accept ids. Docker's command compares with
// names only, and silently keeps what it does not find.
func acceptIDsForRemoval(dc command.Cli, update *cobra.Command) {
	runBefore(update, func(cmd *cobra.Command) error {
		f := cmd.Flags()
		if !f.Changed("secret-rm") && !f.Changed("config-rm") {
			return nil
		}
		svc, _, err := dc.Client().ServiceInspectWithRaw(cmd.Context(), f.Arg(0), swarm.ServiceInspectOptions{})
		if err != nil || svc.Spec.TaskTemplate.ContainerSpec == nil {
			return err
		}
		ids := map[string]map[string]string{"secret": {}, "config": {}} // by kind and name
		for _, s := range svc.Spec.TaskTemplate.ContainerSpec.Secrets {
			ids["secret"][s.SecretName] = s.SecretID
		}
		for _, c := range svc.Spec.TaskTemplate.ContainerSpec.Configs {
			ids["config"][c.ConfigName] = c.ConfigID
		}
		for _, kind := range []string{"secret", "config"} {
			list, ok := f.Lookup(kind + "-rm").Value.(*opts.ListOpts)
			if !ok {
				return fmt.Errorf("the service was not changed: --%s-rm has an unexpected type; %s",
					kind, advice.ReportBug)
			}
			for _, ref := range list.GetSlice() {
				if name := nameByRef(ids[kind], ref); name == "" {
					fmt.Fprintf(dc.Err(), "Service %s has no %s %s to remove.\n", svc.Spec.Name, kind, ref)
				} else if err := list.Set(name); err != nil {
					return flagError("--"+kind+"-rm", err)
				}
			}
		}
		return nil
	})
}

// minIDPrefix keeps a short name that is not in use from matching the id of something else.
const minIDPrefix = 8

// nameByRef returns the name that ref stands for, as a name or as the beginning of an id; "" if there is none.
func nameByRef(ids map[string]string, ref string) string {
	if ids[ref] != "" {
		return ref
	}
	for name, id := range ids {
		if len(ref) >= minIDPrefix && strings.HasPrefix(id, ref) {
			return name
		}
	}
	return ""
}
