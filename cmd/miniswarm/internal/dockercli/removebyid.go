package dockercli

import (
	"fmt"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/opts"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api/advice"
)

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
