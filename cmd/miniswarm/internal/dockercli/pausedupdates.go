package dockercli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/cli/opts"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// listPausedUpdates makes a command that lists services, "service ls" or "stack services", print paused updates and
// versions below its table. It has no column for them, and a service whose update stopped halfway looks healthy there.
func listPausedUpdates(dc command.Cli, list *cobra.Command) {
	run := list.RunE
	list.RunE = func(list *cobra.Command, args []string) error {
		if err := run(list, args); err != nil || !printsDefaultTable(dc, list) {
			return err
		}
		return printPausedUpdates(list.Context(), dc, list, args)
	}
}

// printsDefaultTable reports whether a command prints Docker's table of services.
func printsDefaultTable(dc command.Cli, list *cobra.Command) bool {
	return printsTable(list, dc.ConfigFile().ServicesFormat)
}

// printsTable reports whether a command prints Docker's table. Scripts use --format or --quiet, or configure a format.
func printsTable(list *cobra.Command, configured string) bool {
	quiet, err := list.Flags().GetBool("quiet")
	return err == nil && !quiet && list.Flags().Lookup("format").Value.String() == "" && configured == ""
}

// printPausedUpdates prints the paused updates of the listed services to standard error. The stacks are those of
// "stack services"; "service ls" has none.
func printPausedUpdates(ctx context.Context, dc command.Cli, list *cobra.Command, stacks []string) error {
	flag, ok := list.Flags().Lookup("filter").Value.(*opts.FilterOpt)
	if !ok {
		return fmt.Errorf("%s: --filter has the unexpected type %T; this is a bug in miniswarm", list.CommandPath(),
			list.Flags().Lookup("filter").Value)
	}
	filter := flag.Value().Clone()
	for _, stack := range stacks {
		filter.Add("label", convert.LabelNamespace+"="+stack)
	}
	services, err := dc.Client().ServiceList(ctx, swarm.ServiceListOptions{Filters: filter})
	if err != nil {
		return err
	}
	var others []swarm.Service
	versions := readVersions(ctx, dc.Client())
	for _, svc := range services {
		printServiceVersions(dc.Err(), svc.Spec.Name, versions[svc.ID])
		if leftByRollback(ctx, dc, svc) {
			fmt.Fprintf(dc.Err(), "%s failed in a release that was rolled back; it runs again with the next deployment\n",
				svc.Spec.Name)
			continue
		}
		printPausedUpdate(dc.Err(), svc)
		others = append(others, svc)
	}
	return printGivenUp(ctx, dc, others)
}

// leftByRollback reports whether a service is a migration that failed before its stack was rolled back. A rollback
// ends all other paused updates. Any update of the service would run the migration of the failed release again.
func leftByRollback(ctx context.Context, dc command.Cli, svc swarm.Service) bool {
	name, update := svc.Spec.Labels[convert.LabelNamespace], svc.UpdateStatus
	if name == "" || update == nil || update.State != swarm.UpdateStatePaused || update.StartedAt == nil ||
		!orchestrator.MayEnd(svc.Spec.TaskTemplate.RestartPolicy) {
		return false
	}
	stack, err := daemonclient.Read[api.Stack](ctx, dc.Client(), api.StackHistory, nil, name)
	if err != nil || len(stack.Releases) == 0 {
		return false
	}
	newest := stack.Releases[len(stack.Releases)-1]
	return newest.Restores != 0 && newest.State != cluster.ReleaseInterrupted && update.StartedAt.Before(newest.Time)
}

func printPausedUpdate(w io.Writer, svc swarm.Service) {
	if svc.UpdateStatus == nil {
		return
	}
	name, reason := svc.Spec.Name, svc.UpdateStatus.Message
	if svc.JobStatus != nil { // a job has no update to undo or to continue
		fmt.Fprintf(w, "%s: %s\n  To see why:               miniswarm service ps %[1]s\n", name, reason)
		return
	}
	if statuscode.IsCanary(svc.UpdateStatus) {
		_, reason, _ = statuscode.Paused.Cut(reason)
		fmt.Fprintf(w, "%s%s\n"+
			"  To compare the versions:  miniswarm service stats %[1]s\n"+
			"  To finish the update:     miniswarm service update %[1]s\n"+
			"  To cancel it:             miniswarm service rollback %[1]s\n", name, reason)
		return
	}
	what, steps, look := "", "", "ps"
	switch svc.UpdateStatus.State {
	case swarm.UpdateStatePaused:
		what = "update paused"
		steps = fmt.Sprintf("  To undo the update:       miniswarm service rollback %[1]s\n"+
			"  To continue the update:   miniswarm service update %[1]s\n", name)
		if errorrate.Failed(&cluster.Service{Service: svc}) {
			look = "logs" // its tasks run
			steps = strings.Replace(steps, "service update ", "service update --update-max-error-rate off ", 1)
		}
	case swarm.UpdateStateRollbackPaused:
		what = "rollback paused"
		steps = fmt.Sprintf("  To continue the rollback: miniswarm service update %s\n", name)
	default:
		return
	}
	if _, rest, repeats := statuscode.Paused.Cut(reason); repeats {
		reason = rest
	} else if reason != "" {
		reason = ": " + reason
	}
	fmt.Fprintf(w, "%s: %s%s\n  To see why:               miniswarm service %s %s\n%s",
		name, what, reason, look, name, steps)
}
