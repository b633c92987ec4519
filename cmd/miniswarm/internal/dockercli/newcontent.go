package dockercli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/cli/cli"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// SetContent gives a secret or config new content, or adds that to the dry run.
func (c *recordingCLI) SetContent(
	ctx context.Context, kind, name string, req api.ContentRequest,
) (api.ContentResponse, error) {
	rec := c.recorder()
	req.DryRun = rec.plan != nil
	response, err := daemonclient.SetContent(ctx, rec.APIClient, kind, name, req)
	if err == nil && req.DryRun && response.Changed {
		planned := &rec.plan.Secrets
		if kind == "config" {
			planned = &rec.plan.Configs
		}
		response.ID = cmp.Or(response.ID, plannedID(response.Name))
		if o := (dryrun.Object{ID: response.ID, Name: response.Name}); !slices.Contains(*planned, o) {
			*planned = append(*planned, o)
		}
	}
	return response, err
}

// addContentUpdate adds "secret update" or "config update", with which users rotate a secret or change a config.
func addContentUpdate(rc *recordingCLI, noun *cobra.Command) {
	kind, names, arg, example := cluster.KindSecret, secretNames, "SECRET", "db-password ./password.txt"
	if noun.Name() == "config" {
		kind, names, arg, example = cluster.KindConfig, configNames, "CONFIG", "web-conf ./nginx.conf"
	}
	cmd := &cobra.Command{
		Use:     "update [OPTIONS] " + arg + " FILE|-",
		Short:   fmt.Sprintf("Update a %s's content and roll it out to its services", kind),
		Example: fmt.Sprintf("  miniswarm %s update %s", kind, example),
		Args:    cli.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return updateContent(cmd.Context(), rc, kind, args[0], args[1])
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return nil, cobra.ShellCompDirectiveDefault
			}
			return completeFirst(rc, names)(cmd, args, word)
		},
	}
	cmd.Flags().BoolP("detach", "d", false, "Do not wait for the new replicas to start")
	cmd.Flags().BoolP("quiet", "q", false, "Suppress progress output")
	waitForConvergence(rc, cmd)
	noun.AddCommand(cmd)
}

// updateContent stores the content of a file, and updates the services that have other content. So a second run does
// what an interrupted one has left.
func updateContent(ctx context.Context, rc *recordingCLI, kind cluster.Kind, name, file string) error {
	data, err := readContent(rc, file)
	if err != nil {
		return fmt.Errorf("%s %s was not changed: %w", kind, name, err)
	}
	version, err := rc.SetContent(ctx, kind.String(), name, api.ContentRequest{Data: data})
	if err != nil {
		return err
	}
	if !version.Changed {
		fmt.Fprintf(rc.Out(), "The %s %s already has this content\n", kind, version.Name)
	} else if fmt.Fprintf(rc.Out(), "The %s %s has new content\n", kind, version.Name); version.Stack != "" {
		fmt.Fprintf(rc.Err(), "The %s belongs to stack %s, whose next deployment sets the content of its own files.\n",
			kind, version.Stack)
	}
	for _, warning := range version.Warnings {
		fmt.Fprintln(rc.Err(), warning)
	}
	var errs []error
	for _, service := range version.Outdated {
		to := contentversions.Reference{Kind: kind, ID: version.ID, Name: version.Name}
		if err := useVersion(ctx, rc, service, to); err != nil {
			errs = append(errs, fmt.Errorf("cannot update service %s: %w", service, err))
		}
	}
	if len(errs) > 0 {
		return advice.Add(errors.Join(errs...), "To update the remaining services, run the command again.")
	}
	return nil
}

func readContent(rc *recordingCLI, file string) (data []byte, err error) {
	if file == "-" {
		data, err = inputfile.Read(rc.In())
	} else {
		data, err = inputfile.ReadFile(file)
	}
	const maxBytes = 1 << 20 // the daemon has the exact limits
	switch {
	case err != nil:
		return nil, err
	case len(data) == 0:
		return nil, errors.New("the new content is empty")
	case len(data) > maxBytes:
		return nil, errors.New("a secret must be smaller than 500 KiB, and a config smaller than 1000 KiB")
	}
	return data, nil
}

// useVersion makes a service use another version of a secret or config.
func useVersion(ctx context.Context, rc *recordingCLI, service string, to contentversions.Reference) error {
	svc, _, err := rc.Client().ServiceInspectWithRaw(ctx, service, swarm.ServiceInspectOptions{})
	if err != nil || !contentversions.Use(&svc.Spec.TaskTemplate, to) {
		return err
	}
	if svc.JobStatus != nil && svc.Spec.Labels[cluster.LabelSchedule] == "" {
		fmt.Fprintf(rc.Err(), "Job %s keeps the earlier content, because an update would run it again. To do that, "+
			"deploy its stack,\nor run 'miniswarm service update' with --%s-rm and --%[2]s-add.\n", service, to.Kind)
		return nil
	}
	fmt.Fprintln(rc.Out(), "Updating service", service)
	response, err := rc.Client().ServiceUpdate(ctx, svc.ID, svc.Version, svc.Spec, swarm.ServiceUpdateOptions{})
	for _, warning := range response.Warnings {
		fmt.Fprintln(rc.Err(), warning)
	}
	return err
}
