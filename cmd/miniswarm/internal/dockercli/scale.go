package dockercli

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/admission/explain"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/load/bottleneck"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// adaptScale makes "service scale" wait for the replicas. On a terminal it then lists the tasks that it has stopped.
// Docker's own command sends the new number of replicas to the daemon, as an update of the service.
func adaptScale(rc *recordingCLI, cmd *cobra.Command) {
	growing := url.Values{} // the services that get more replicas
	adviseOnScale(rc, cmd, growing)
	waitForConvergence(rc, cmd)
	warnOfUnevenPlacement(rc, cmd, growing)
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

// warnOfUnevenPlacement makes "service scale" say if the placement strategy "even" would have placed the new replicas
// better. It is only advice, so it ignores errors.
func warnOfUnevenPlacement(rc *recordingCLI, cmd *cobra.Command, growing url.Values) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		detach, _ := cmd.Flags().GetBool("detach") // before run, which sets it
		dryRun, _ := cmd.Flags().GetBool(flagDryRun)
		if err := run(cmd, args); err != nil || detach || dryRun {
			return err
		}
		for _, id := range growing["service"] {
			told, _ := daemonclient.Read[explain.Service](cmd.Context(), rc.recorder().APIClient, api.ExplainService,
				url.Values{"limit": {"0"}}, id)
			fmt.Fprint(rc.Err(), told.Unevenness)
		}
		return nil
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

// adviseOnScale makes "service scale" refuse a service with autoscaling, and say if more replicas cannot help. It
// leaves all other errors to Docker's command. It adds the services that run and get more replicas to growing.
func adviseOnScale(rc *recordingCLI, cmd *cobra.Command, growing url.Values) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, cl := cmd.Context(), rc.recorder().APIClient
		for _, arg := range args {
			name, count, _ := strings.Cut(arg, "=")
			replicas, err := strconv.ParseUint(count, 10, 31)
			if err != nil {
				continue
			}
			svc, _, err := cl.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{})
			if err != nil {
				continue
			}
			if err := autoscale.CheckManualScaling(&svc.Spec, int(replicas)); err != nil {
				if len(args) > 1 {
					return advice.Add(err, "The other services were not scaled either.")
				}
				return err
			}
			if present := settings.Replicas(&svc.Spec); 0 < present && present < int(replicas) {
				growing.Add("service", svc.ID)
			}
		}
		if len(growing) > 0 {
			stats, _ := daemonclient.Read[usage.Stats](ctx, cl, api.Stats, growing) // the note is optional
			for _, s := range stats.Services {
				const note = "More replicas %s not make %s faster (%s): %s\n"
				switch v := s.Verdict; {
				case v.Code == bottleneck.Idle: // it is scaled for redundancy, or for load that is yet to come
				case v.Futile:
					fmt.Fprintf(rc.Err(), note, "will", s.Name, v, bottleneck.Sentence(v))
				case v.Code == bottleneck.Waiting:
					fmt.Fprintf(rc.Err(), note, "may", s.Name, v, bottleneck.Sentence(v))
				}
			}
		}
		return run(cmd, args)
	}
}
