package dockercli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// restartService returns "service restart", which is "service update --force" for several services.
func restartService(dc command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "restart [OPTIONS] SERVICE [SERVICE...]",
		Short:   "Perform a rolling restart of one or more services",
		Example: "  miniswarm service restart web",
		Args:    cli.RequiresMinArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var errs []error
			for _, name := range args {
				if err := forceUpdate(cmd.Context(), dc.Client(), name, dc.Err()); err != nil {
					errs = append(errs, err)
					continue
				}
				fmt.Fprintln(dc.Out(), name)
			}
			return errors.Join(errs...)
		},
		ValidArgsFunction: completeWith(dc, serviceNames),
	}
	cmd.Flags().BoolP("detach", "d", false, "Do not wait for the new replicas to start")
	cmd.Flags().BoolP("quiet", "q", false, "Suppress progress output")
	return cmd
}

func forceUpdate(ctx context.Context, cl client.APIClient, name string, warnings io.Writer) error {
	svc, _, err := cl.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{})
	if err != nil {
		return err
	}
	// Another update would replace the spec that a rollback returns to.
	// The leader refuses that during a canary.
	if u := svc.UpdateStatus; u != nil && u.State == swarm.UpdateStatePaused && !statuscode.IsCanary(u) {
		if svc.JobStatus != nil {
			return failedJobError(svc)
		}
		return advice.Add(fmt.Errorf("service %s was not restarted, because its last update failed", svc.Spec.Name),
			"To return to the previous version, run 'miniswarm service rollback %[1]s'.\n"+
				"To try the new version again, run 'miniswarm service update --force %[1]s'; "+
				"after that, a rollback no longer returns to the previous one.",
			svc.Spec.Name)
	}
	if err := checkNotWaitingForData(ctx, cl, svc); err != nil {
		return err
	}
	svc.Spec.TaskTemplate.ForceUpdate++
	response, err := cl.ServiceUpdate(ctx, svc.ID, svc.Version, svc.Spec, swarm.ServiceUpdateOptions{})
	for _, warning := range response.Warnings {
		fmt.Fprintln(warnings, warning)
	}
	return err
}

// checkNotWaitingForData refuses a service whose replica a forced update may start without its anonymous volumes.
func checkNotWaitingForData(ctx context.Context, cl client.APIClient, svc swarm.Service) error {
	tasks, err := tasklist.Get(ctx, cl, "service", svc.ID)
	for _, t := range tasks {
		isWaiting := t.Status.State == swarm.TaskStatePending && volumeplace.Waits(t.Status.Err)
		if isWaiting && t.Labels[replicadata.LabelWritten] != "" {
			return fmt.Errorf("service %s was not restarted, because its replica is pending: %s", svc.Spec.Name, t.Status.Err)
		}
	}
	return err
}

// failedJobError says why a job whose last run failed is not restarted.
func failedJobError(job swarm.Service) error {
	name := job.Spec.Name
	if job.PreviousSpec == nil {
		return advice.Add(fmt.Errorf("job %s was not restarted: this command does not repeat a failed run", name),
			"To run the job again, run 'miniswarm service update --force %s'.", name)
	}
	err := fmt.Errorf("job %s was not restarted: its last run failed, "+
		"and after a restart you could no longer roll back to its previous version", name)
	return advice.Add(err, "To run the previous version, run 'miniswarm service rollback %[1]s'.\n"+
		"To run the same version again anyway, run 'miniswarm service update --force %[1]s'.", name)
}
