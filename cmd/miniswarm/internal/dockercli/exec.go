package dockercli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/container"
	"github.com/docker/docker/api/types"
	containertypes "github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

//lint:file-ignore SA1019 see commands.go

// replicaCLI is the environment of Docker's "exec" and "cp". Its client sees the container of one task, on whatever
// node the task runs: the daemon forwards these requests to the engine of that node. So terminals and exit codes work
// as with Docker.
type replicaCLI struct {
	command.Cli
	version string
	task    string      // set by connect
	engine  *execClient // set by connect
}

func (r *replicaCLI) Client() client.APIClient { return r.engine }

// connect points the client at a replica. If there was a choice between several, it says on stderr which one was taken.
func (r *replicaCLI) connect(ctx context.Context, ref string) error {
	task, choice, err := findReplica(ctx, r.Cli.Client(), ref)
	if err != nil {
		return err
	}
	if choice != "" {
		fmt.Fprintln(r.Err(), choice)
	}
	return r.connectTask(task)
}

// connectTask points the client at the container of a task.
func (r *replicaCLI) connectTask(task string) error {
	dial := r.Cli.Client().Dialer()
	// Docker's client allows a path before the API's paths only in a TCP address. The dialer connects to the socket
	// anyway.
	engine, err := client.NewClientWithOpts(
		client.WithHost("tcp://miniswarm"+api.TaskEngine.Path(task)),
		client.WithDialContext(func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }),
		client.WithAPIVersionNegotiation(),
		client.WithUserAgent("miniswarm/"+r.version),
	)
	if err != nil {
		return fmt.Errorf("cannot connect to the Docker Engine of task %s: %w; %s", task, err, advice.ReportBug)
	}
	r.task, r.engine = task, &execClient{APIClient: engine}
	return nil
}

// execClient distinguishes a command's exit from a broken connection. Docker's exec does not, because on one machine
// connections do not break.
type execClient struct {
	client.APIClient
	attached atomic.Pointer[string] // the id of the command, once it may have started
}

// ContainerExecAttach starts a command, and records its id.
func (c *execClient) ContainerExecAttach(
	ctx context.Context, id string, o containertypes.ExecAttachOptions,
) (types.HijackedResponse, error) {
	c.attached.Store(&id)
	return c.APIClient.ContainerExecAttach(ctx, id, o)
}

// exitCodeTimeout is how long the engine may take to record a command's exit after its output has ended.
const (
	exitCodeTimeout = 2 * time.Second
	exitCodePoll    = 50 * time.Millisecond
)

// ContainerExecInspect returns the exit code of a command whose output has ended.
func (c *execClient) ContainerExecInspect(ctx context.Context, id string) (containertypes.ExecInspect, error) {
	for began := time.Now(); ; {
		e, err := c.APIClient.ContainerExecInspect(ctx, id)
		switch {
		case err != nil || !e.Running:
			return e, err
		case time.Since(began) > exitCodeTimeout:
			return e, errors.New("lost the connection to the replica; the command may still be running there")
		}
		if !retry.Sleep(ctx, exitCodePoll) {
			return e, context.Cause(ctx)
		}
	}
}

// execService makes "service exec" of Docker's "container exec".
func execService(dc command.Cli) *cobra.Command {
	r := newReplicaCLI(dc)
	cmd := container.NewExecCommand(r)
	run := cmd.RunE
	cmd.Use = "exec [OPTIONS] SERVICE[.SLOT]|TASK COMMAND [ARG...]"
	cmd.Short = "Execute a command in a replica on any node"
	cmd.Annotations = nil
	cmd.ValidArgsFunction = completeServices(dc)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if args[1] == "--" { // flags end at the service's name, so the parser has left it
			if args = slices.Delete(args, 1, 2); len(args) == 1 {
				return cli.StatusError{Status: "service exec: a command must follow --", StatusCode: ExitUsage}
			}
		}
		if err := r.connect(cmd.Context(), args[0]); err != nil {
			return err
		}
		return r.execWithSignals(cmd.Context(), func(ctx context.Context) error {
			cmd.SetContext(ctx)
			return run(cmd, args) // the engine has one container for this client, whatever its name
		})
	}
	return cmd
}

// copyService makes "service cp" of Docker's "container cp".
func copyService(dc command.Cli) *cobra.Command {
	r := newReplicaCLI(dc)
	cmd := container.NewCopyCommand(r)
	run := cmd.RunE
	cmd.Use = "cp [OPTIONS] SERVICE[.SLOT]|TASK:SRC_PATH DEST_PATH|-\n" +
		"        miniswarm service cp [OPTIONS] SRC_PATH|- SERVICE[.SLOT]|TASK:DEST_PATH"
	cmd.Short, cmd.Long = "Copy files between a replica on any node and this machine", ""
	cmd.Annotations = nil
	cmd.ValidArgsFunction = completeReplicaPath(dc)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		replica := ""
		for _, arg := range args {
			name := replicaOf(runtime.GOOS, arg)
			if name != "" && replica != "" {
				return errors.New("cannot copy from one replica to another; copy to this machine first")
			}
			replica = cmp.Or(replica, name)
		}
		if replica == "" {
			text := "service cp: one of the two paths must be in a replica, such as web.1:/etc/hosts"
			return cli.StatusError{Status: text, StatusCode: ExitUsage}
		}
		if err := r.connect(cmd.Context(), replica); err != nil {
			return err
		}
		if replicaOf(runtime.GOOS, args[0]) != "" && args[1] != "-" && args[1] != "" {
			return copyOut(cmd, r, args[0], args[1])
		}
		return run(cmd, args)
	}
	return cmd
}

func newReplicaCLI(dc command.Cli) *replicaCLI {
	r := &replicaCLI{Cli: dc}
	if rc, ok := dc.(*recordingCLI); ok {
		r.version = rc.version
	}
	return r
}

// replicaOf returns the replica in REPLICA:PATH, or "" for a path on this machine. As with Docker, a path on this
// machine begins with / or . or has no colon; on Windows it may also begin with a drive or a backslash.
func replicaOf(system, arg string) string {
	if strings.HasPrefix(pathname.ForNode(system, arg), "/") || strings.HasPrefix(arg, ".") {
		return ""
	}
	name, _, found := strings.Cut(arg, ":")
	if !found {
		return ""
	}
	return name
}
