package dockercli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/client/deploy"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
)

const flagWait = "wait"

// adaptRemove makes "service rm" and "stack rm" list on a terminal the tasks that they stop, and adds --wait. The
// wait function gets the ids of services or the names of stacks.
func adaptRemove(
	rc *recordingCLI, cmd *cobra.Command, wait func(ctx context.Context, cl *recordingClient, removed []string) error,
) {
	waitFlag := cmd.Flags().Bool(flagWait, false, "Wait until all containers have stopped")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, rec := cmd.Context(), rc.recorder()
		waits := *waitFlag
		if detach := cmd.Flags().Lookup("detach"); detach != nil { // "stack rm" can wait too, but polls without a pause
			waits = waits || detach.Value.String() == "false"
			if err := detach.Value.Set("true"); err != nil {
				return err
			}
		}
		removed := args
		if waits && cmd.Parent().Name() == "service" {
			removed = serviceIDs(ctx, rec, args)
		}
		services := removed
		if waits && cmd.Parent().Name() == "stack" {
			services = stackServiceIDs(ctx, rec, args)
		}
		rec.showStopped = rc.Err().IsTerminal()
		err := run(cmd, args)
		for _, s := range rec.stopped {
			fmt.Fprintln(rc.Err(), s.describe("Stopping"))
		}
		if !waits || err != nil && ctx.Err() != nil {
			return err
		}
		showRemoval(ctx, rc, services)
		step := "'miniswarm task ls' shows the tasks that are left"
		if cmd.Parent().Name() == "stack" {
			step = "'miniswarm task ls' and 'miniswarm network ls' show what is left"
		}
		return errors.Join(err, timeout.Advise(ctx, wait(ctx, rec, removed),
			"A removal that has begun continues on its own; %s.", step))
	}
}

// describeFailedRemovals gives our words and next steps to the errors that Docker's "stack rm" prints itself.
func describeFailedRemovals(rc *recordingCLI, cmd *cobra.Command) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		rc.err = streams.NewOut(removalWriter{rc})
		defer func() { rc.err = nil }()
		return run(cmd, args)
	}
}

// removalWriter is the standard error of "stack rm", which writes each error at once and without a line end.
type removalWriter struct{ rc *recordingCLI }

func (w removalWriter) Write(p []byte) (int, error) {
	text := string(p)
	if strings.HasPrefix(text, "Failed to remove ") {
		text = w.rc.describe(errors.New(text)) + "\n"
	}
	if _, err := fmt.Fprint(w.rc.Cli.Err(), text); err != nil {
		return 0, err
	}
	return len(p), nil
}

// serviceIDs returns the ids of services. Once a service is removed, its tasks can only be found by its id.
func serviceIDs(ctx context.Context, cl *recordingClient, names []string) []string {
	var ids []string
	for _, name := range names {
		if svc, _, err := cl.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{}); err == nil {
			ids = append(ids, svc.ID)
			cl.RememberName(svc.ID, svc.Spec.Name)
		}
	}
	return ids
}

// stackServiceIDs is serviceIDs for the services of stacks.
func stackServiceIDs(ctx context.Context, cl *recordingClient, stacks []string) (ids []string) {
	services, _ := cl.ServiceList(ctx, swarm.ServiceListOptions{}) // only for the progress
	for _, svc := range services {
		if slices.Contains(stacks, svc.Spec.Labels[cluster.LabelStack]) {
			ids = append(ids, svc.ID)
			cl.RememberName(svc.ID, svc.Spec.Name)
		}
	}
	return ids
}

// showRemoval says what the replicas of removed services have time for, while they stop.
func showRemoval(ctx context.Context, rc *recordingCLI, services []string) {
	w := rc.Waiter()
	w.Out = w.Err // scripts read the names of what was removed
	w.Stopped = func(ctx context.Context) ([]swarm.Task, error) {
		tasks, err := tasklist.Get(ctx, w.Client) // the daemon filters only by services that exist
		return slices.DeleteFunc(tasks, func(t swarm.Task) bool { return !slices.Contains(services, t.ServiceID) }), err
	}
	w.AwaitStops(ctx, false)
}

// NetworkRemove adds the name of the service that uses the network to the daemon's refusal, and records the error.
func (r *recordingClient) NetworkRemove(ctx context.Context, id string) error {
	err := r.APIClient.NetworkRemove(ctx, id)
	if err == nil {
		return nil
	}
	if service := apierror.NetworkUsedByService.Value(err, 2); service != "" {
		svc, _, inspectErr := r.ServiceInspectWithRaw(ctx, service, swarm.ServiceInspectOptions{})
		if inspectErr == nil {
			network := apierror.NetworkUsedByService.Value(err, 1)
			named := apierror.Of(apierror.NetworkUsedByService.Mark(
				fmt.Errorf("%w (%s)", err, svc.Spec.Name), network, service))
			named.Advice = fmt.Sprintf("Run 'miniswarm service update --network-rm %s %s' first, "+
				"or remove the service %[2]s.", network, svc.Spec.Name)
			apierror.Remember(*named)
			err = named
		}
	}
	r.networkErrs = append(r.networkErrs, err)
	return err
}

// allEnded reports whether all tasks that match the filter have ended.
func allEnded(ctx context.Context, cl client.APIClient, filter ...string) (bool, error) {
	tasks, err := tasklist.WithOneOffs(ctx, cl, filter...)
	if err != nil {
		return false, fmt.Errorf("cannot tell whether the tasks have stopped yet: %w", advice.FailedRead(err))
	}
	return !slices.ContainsFunc(tasks, func(t swarm.Task) bool { return !tasklist.HasEnded(t.Status.State) }), nil
}

// waitForServices waits until the tasks of removed services have ended.
func waitForServices(ctx context.Context, cl *recordingClient, ids []string) error {
	for _, id := range ids {
		err := converge.Poll(ctx, func() (bool, error) {
			// The daemon filters only by services that exist.
			tasks, err := tasklist.WithOneOffs(ctx, cl)
			if err != nil {
				return false, fmt.Errorf("cannot tell whether the tasks of service %s have stopped yet: %w",
					cl.ServiceName(id), advice.FailedRead(err))
			}
			remains := func(t swarm.Task) bool { return t.ServiceID == id && !tasklist.HasEnded(t.Status.State) }
			return !slices.ContainsFunc(tasks, remains), nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// waitForStacks waits until the tasks of removed stacks have ended and their networks are gone. Docker Compose then
// gets back what was taken over from it.
func waitForStacks(ctx context.Context, cl *recordingClient, names []string) error {
	for _, name := range names {
		returned, lines, err := deploy.FinishRemoval(ctx, cl, name)
		cl.returnedVolumes, cl.wayBack = append(cl.returnedVolumes, returned...), append(cl.wayBack, lines...)
		if err != nil {
			return err
		}
	}
	return nil
}

// reportKeptVolumes makes "service rm" and "stack rm" say which volumes stay where. The removal does not depend on
// that, so errors only leave the line out.
func reportKeptVolumes(rc *recordingCLI, cmd *cobra.Command) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		list := func() ([]volumelist.Entry, error) {
			l, err := daemonclient.Read[volumelist.List](cmd.Context(), rc.Client(), api.Volumes, nil)
			return l.Volumes, err
		}
		before, _ := list()
		err := run(cmd, args)
		if returned := rc.recorder().returnedVolumes; len(returned) > 0 {
			fmt.Fprintf(rc.Err(), "Anonymous volumes were returned to Docker Compose: %s.\n", firstFew(returned))
			before = slices.DeleteFunc(before, func(e volumelist.Entry) bool { return slices.Contains(returned, e.Name) })
		}
		for _, line := range rc.recorder().wayBack {
			fmt.Fprintln(rc.Err(), line)
		}
		before = volumesOf(rc.recorder().removed, before) // other commands may remove services meanwhile
		if len(before) == 0 {
			return err
		}
		if after, listErr := list(); listErr == nil {
			fmt.Fprint(rc.Err(), keptVolumes(before, after))
		}
		return err
	}
}

// volumesOf drops the entries that none of these services uses.
func volumesOf(services []string, entries []volumelist.Entry) []volumelist.Entry {
	isMeant := func(s volumelist.Service) bool {
		return slices.ContainsFunc(services, func(ref string) bool { return s.Name == ref || strings.HasPrefix(s.ID, ref) })
	}
	return slices.DeleteFunc(entries, func(e volumelist.Entry) bool { return !slices.ContainsFunc(e.Services, isMeant) })
}

// keptVolumes returns the lines about the volumes whose last service was removed, "" if there are none.
func keptVolumes(before, after []volumelist.Entry) (lines string) {
	var kept, leftBehind []string
	for _, e := range before {
		var now volumelist.Entry
		for _, a := range after {
			if a.Name == e.Name && a.NodeID == e.NodeID && a.State != volumelist.Standby {
				now = a
			}
		}
		switch text := e.Name + " on " + e.NodeText(); {
		case !e.LeftBehind && now.LeftBehind:
			leftBehind = append(leftBehind, text)
		case len(e.Services) > 0 && len(now.Services) == 0:
			kept = append(kept, text)
		}
	}
	if len(kept) > 0 {
		lines = "Volumes and their data were kept: " + firstFew(kept) +
			". 'miniswarm volume rm' deletes them, but not the files in host paths.\n"
	}
	if len(leftBehind) > 0 {
		lines += "A new deployment starts without these anonymous volumes and uploaded files: " + firstFew(leftBehind) +
			"; " + replicadata.HowLongKept + ". 'miniswarm doctor' says how to return to them.\n"
	}
	return lines
}

func firstFew(items []string) string { return humanize.FirstFew(items, 6) }
