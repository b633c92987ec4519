package dockercli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/idresolver"
	"github.com/docker/cli/cli/command/inspect"
	"github.com/docker/cli/cli/command/task"
	"github.com/docker/cli/opts"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
)

// newTaskCommand returns "task", which Docker's API has and its command line has not.
func newTaskCommand(dc command.Cli) *cobra.Command {
	cmd := &cobra.Command{Use: "task", Short: "Show tasks", Args: cli.NoArgs, RunE: command.ShowHelp(dc.Err())}
	cmd.AddCommand(listTasks(dc), inspectTasks(dc), explainTask(dc), stopTask(dc))
	return cmd
}

func listTasks(dc command.Cli) *cobra.Command {
	var (
		quiet, noTrunc, noResolve bool
		format                    string
		filter                    = opts.NewFilterOpt()
	)
	cmd := &cobra.Command{
		Use: "ls [OPTIONS]", Aliases: []string{"list"}, Short: "List the tasks of all services", Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			tasks, err := dc.Client().TaskList(cmd.Context(), swarm.TaskListOptions{Filters: filter.Value()})
			if err != nil {
				return err
			}
			format = cmp.Or(format, task.DefaultFormat(dc.ConfigFile(), quiet))
			return task.Print(cmd.Context(), dc, tasks, idresolver.New(dc.Client(), noResolve), !noTrunc, quiet, format)
		},
	}
	f := cmd.Flags()
	f.BoolVarP(&quiet, "quiet", "q", false, "Only display task IDs")
	f.BoolVar(&noTrunc, "no-trunc", false, "Do not truncate output")
	f.BoolVar(&noResolve, "no-resolve", false, "Do not map IDs to Names")
	f.StringVar(&format, "format", "", "Pretty-print tasks using a Go template")
	f.VarP(&filter, "filter", "f", "Filter output (desired-state, id, label, name, node, service)")
	return cmd
}

func inspectTasks(dc command.Cli) *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use: "inspect [OPTIONS] TASK [TASK...]", Short: "Display detailed information on one or more tasks",
		Args: cli.RequiresMinArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return inspect.Inspect(dc.Out(), args, format, func(ref string) (any, []byte, error) {
				return dc.Client().TaskInspectWithRaw(cmd.Context(), ref)
			})
		},
	}
	cmd.Flags().StringVarP(&format, "format", "f", "", `Format output using a custom template, or "json"`)
	return cmd
}

// findTask returns the id of the task that SERVICE.SLOT names: the one that is to run, or else the newest. It returns
// any other reference as it is, for the daemon to look up.
func findTask(ctx context.Context, cl client.APIClient, ref string) (string, error) {
	dot := strings.LastIndexByte(ref, '.')
	if dot < 0 {
		return ref, nil
	}
	service := ref[:dot]
	slot, err := strconv.Atoi(ref[dot+1:])
	if err != nil {
		return ref, nil
	}
	tasks, err := tasklist.Get(ctx, cl, "service", service)
	if err != nil {
		return "", err
	}
	tasks = slices.DeleteFunc(tasks, func(t swarm.Task) bool { return t.Slot != slot })
	if len(tasks) == 0 {
		return "", fmt.Errorf("service %s has no replica %d; 'miniswarm service ps %s' lists its replicas", service,
			slot, service)
	}
	return slices.MaxFunc(tasks, func(a, b swarm.Task) int {
		return cmp.Or(cmp.Compare(isToRun(a), isToRun(b)), a.CreatedAt.Compare(b.CreatedAt))
	}).ID, nil
}

// isToRun returns 1 for a task that is to run, or to complete as part of a job, and 0 for others.
func isToRun(t swarm.Task) int {
	if t.DesiredState == swarm.TaskStateRunning || t.DesiredState == swarm.TaskStateComplete {
		return 1
	}
	return 0
}

// findReplica returns the id of the running task that ref names: SERVICE.SLOT, a task, or a service. If a service has
// several replicas, it returns the first one, and says so in choice. If none runs, one that is starting will do.
func findReplica(ctx context.Context, cl client.APIClient, ref string) (id, choice string, err error) {
	if id, err = findTask(ctx, cl, ref); err != nil || id != ref {
		return id, "", err
	}
	if _, _, err := cl.ServiceInspectWithRaw(ctx, ref, swarm.ServiceInspectOptions{}); err != nil {
		if _, _, taskErr := cl.TaskInspectWithRaw(ctx, ref); taskErr != nil {
			if cerrdefs.IsNotFound(err) && cerrdefs.IsNotFound(taskErr) {
				return "", "", fmt.Errorf("cannot find service or task %s; 'miniswarm service ls' lists the services",
					ref)
			}
			if cerrdefs.IsNotFound(err) {
				err = taskErr
			}
			return "", "", advice.Doctor(fmt.Errorf("cannot look up service or task %s: %w",
				ref, advice.FailedRead(err)))
		}
		return ref, "", nil
	}
	tasks, err := tasklist.Get(ctx, cl, "service", ref)
	if err != nil {
		return "", "", err
	}
	state := swarm.TaskStateRunning
	fits := func(t swarm.Task) bool { return t.Status.State == state && isToRun(t) == 1 }
	if !slices.ContainsFunc(tasks, fits) {
		state = swarm.TaskStateStarting
	}
	tasks = slices.DeleteFunc(tasks, func(t swarm.Task) bool { return !fits(t) })
	if len(tasks) == 0 {
		return "", "", fmt.Errorf("no replica of service %[1]s is running; 'miniswarm service ps %[1]s' shows why "+
			"(for a job, name a task ID from that list instead of the service)", ref)
	}
	first := slices.MinFunc(tasks, func(a, b swarm.Task) int {
		return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.NodeID, b.NodeID))
	})
	if len(tasks) > 1 {
		choice = fmt.Sprintf("Using %s on %s, one of %d replicas.",
			tasklist.Name(ref, first), tasklist.Hostnames(ctx, cl)(first.NodeID), len(tasks))
	}
	return first.ID, choice, nil
}
