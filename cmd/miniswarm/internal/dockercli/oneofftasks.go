package dockercli

import (
	"context"
	"fmt"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// A one-off task runs a single command with a service's spec ("service run"), and is not one of its replicas. This file
// shows such tasks in Docker's task tables, and has "task stop".

// adaptTaskTables makes the commands that print a table of tasks show the one-off tasks too, and the tasks' versions.
func adaptTaskTables(rc *recordingCLI, noun *cobra.Command) {
	for _, sub := range noun.Commands() {
		if run := sub.RunE; sub.Name() == "ps" || noun.Name() == "task" && sub.Name() == "ls" {
			sub.RunE = func(cmd *cobra.Command, args []string) error {
				rc.recorder().showOneOffs = true
				return run(cmd, args)
			}
			showTaskVersions(rc, sub)
		}
	}
}

// TaskList gives one-off tasks the service SERVICE.run, because Docker's tables make a task's name of its service.
func (r *recordingClient) TaskList(ctx context.Context, opts swarm.TaskListOptions) ([]swarm.Task, error) {
	if !r.showOneOffs {
		return r.APIClient.TaskList(ctx, opts)
	}
	if !opts.Filters.Contains("runtime") {
		opts.Filters = opts.Filters.Clone()
		opts.Filters.Add("runtime", string(swarm.RuntimeContainer))
		opts.Filters.Add("runtime", api.RuntimeOneOff)
	}
	tasks, err := r.APIClient.TaskList(ctx, opts)
	for i, t := range tasks {
		if name, isOneOff := strings.CutSuffix(t.Name, "."+t.ID); isOneOff { // no other task has a name
			tasks[i].ServiceID = name
		}
		if stop := statuscode.StopIn(t.Status); stop.Killed || stop.CutWork {
			tasks[i].Status.Err = t.Status.Message // the tables have no column for the message
		}
	}
	return tasks, err
}

// stopTask is "task stop".
func stopTask(dc command.Cli) *cobra.Command {
	return &cobra.Command{
		Use: "stop TASK [TASK...]", Short: "Stop one-off tasks started by 'service run'", Args: cli.RequiresMinArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, ref := range args {
				if err := callOneOff(cmd.Context(), dc.Client(), api.StopTask, ref); err != nil {
					return err
				}
				if err := awaitEnd(cmd.Context(), dc.Client(), ref); err != nil {
					return err
				}
				fmt.Fprintln(dc.Out(), ref)
			}
			return nil
		},
	}
}

func callOneOff(ctx context.Context, cl client.APIClient, route api.Route, task string) error {
	_, err := daemonclient.Do(ctx, cl, route.Method(), route.Path(task), nil)
	return err
}

// awaitEnd waits until a task that was told to stop has ended.
func awaitEnd(ctx context.Context, cl client.APIClient, task string) error {
	return converge.Poll(ctx, func() (bool, error) {
		t, _, err := cl.TaskInspectWithRaw(ctx, task)
		switch {
		case cerrdefs.IsNotFound(err):
			return true, nil
		case err != nil || tasklist.HasEnded(t.Status.State):
			return true, err
		}
		if n, _, err := cl.NodeInspectWithRaw(ctx, t.NodeID); err == nil && n.Status.State == swarm.NodeStateDown {
			return true, fmt.Errorf("task %s may still run, because node %s is down; it stops when the node is back",
				task, n.Description.Hostname)
		}
		return false, nil
	})
}
