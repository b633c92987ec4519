package dockercli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/opts"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/job/oneoff"
)

const (
	// waitNoticeDelay is how long "service run" waits for a node without saying so.
	waitNoticeDelay = 5 * time.Second
	// cleanupLimit is how long the command tries to remove its task before leaving that to the leader.
	cleanupLimit = 3 * time.Second
)

var errRunLost = errors.New("lost the connection to the task, so its output may be incomplete, and the task is " +
	"being stopped; use --detach for work that must outlast a connection or a change of leader")

// oneOffExit is the result of "service run" if it is not 0.
type oneOffExit struct{ cli.StatusError }

// runService returns "service run", which runs a one-off command in a temporary task of a service.
func runService(dc command.Cli) *cobra.Command {
	var req api.RunRequest
	var entrypoint string
	env := opts.NewListOpts(opts.ValidateEnv)
	cmd := &cobra.Command{
		Use:               "run [OPTIONS] SERVICE [COMMAND] [ARG...]",
		Short:             "Run a one-off command in a new task of a service",
		Args:              cli.RequiresMinArgs(1),
		ValidArgsFunction: completeFirst(dc, serviceNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			if req.Command, req.Env = args[1:], env.GetSlice(); len(args) > 1 && args[1] == "--" {
				req.Command = args[2:] // flags end at the service's name, so the parser has left it
			}
			if cmd.Flags().Changed("entrypoint") {
				req.Entrypoint = &entrypoint
			}
			if err := checkRunInput(dc, req); err != nil {
				return oneOffExit{cli.StatusError{StatusCode: oneoff.ExitNotRun, Status: err.Error()}}
			}
			if req.TTY {
				height, width := dc.Out().GetTtySize()
				req.Height, req.Width = uint16(height), uint16(width)
			}
			end, err := runOneOff(cmd.Context(), newReplicaCLI(dc), args[0], req)
			switch {
			case errors.Is(err, context.Canceled):
				return err
			case err != nil:
				end.ExitCode, end.Failure = oneoff.ExitNotRun, dc.(*recordingCLI).Describe(err)
			case end.ExitCode == 0:
				return nil
			}
			return oneOffExit{cli.StatusError{StatusCode: end.ExitCode, Status: end.Failure}}
		},
	}
	f := cmd.Flags()
	f.SetInterspersed(false)
	f.BoolVarP(&req.Detach, "detach", "d", false, "Run the task in the background and print its ID")
	f.BoolVarP(&req.Interactive, "interactive", "i", false, "Attach standard input to the command")
	f.BoolVarP(&req.TTY, "tty", "t", false, "Allocate a pseudo-TTY")
	f.VarP(&env, "env", "e", "Set environment variables; NAME alone takes the value from this shell")
	f.StringVar(&entrypoint, "entrypoint", "", "Overwrite the entrypoint of the service and its image")
	f.StringVarP(&req.User, "user", "u", "", `Username or UID (format: "<name|uid>[:<group|gid>]")`)
	f.StringVarP(&req.Workdir, "workdir", "w", "", "Working directory inside the container")
	return cmd
}

// checkRunInput refuses flags with which the command would not get its input.
func checkRunInput(dc command.Cli, req api.RunRequest) error {
	if req.Interactive && req.Detach {
		return errors.New("a detached task gets no input, and would wait for it for ever; omit --detach or -i")
	}
	if err := dc.In().CheckTty(req.Interactive, req.TTY); err != nil {
		return fmt.Errorf("%w; omit -t", err)
	}
	return nil
}

// runOneOff runs a task to its end, or a detached one to its start, and returns its last status.
func runOneOff(ctx context.Context, dc *replicaCLI, service string, req api.RunRequest) (st api.RunStatus, err error) {
	// The task lives as long as this request. The request survives Ctrl-C once the task's command can handle the
	// signal.
	holding, release := context.WithCancel(context.WithoutCancel(ctx))
	var reader sync.WaitGroup
	defer reader.Wait()
	defer release()
	outlast := context.AfterFunc(ctx, release)
	statuses, err := requestOneOff(holding, dc.Cli, &reader, service, req)
	if err != nil {
		return api.RunStatus{}, errors.Join(err, ctx.Err())
	}
	goal := swarm.TaskStateReady
	if req.Detach {
		goal = swarm.TaskStateRunning
	}
	st, err = awaitState(dc, statuses, goal)
	if req.Detach && err == nil && (st.Exited || !st.Ended) {
		fmt.Fprintln(dc.Out(), st.TaskID)
		return api.RunStatus{}, nil
	}
	if req.Detach && err != nil && (ctx.Err() == nil || st.TaskID == "") { // a detached task outlives the request
		if st.TaskID != "" {
			fmt.Fprintln(dc.Out(), st.TaskID)
		}
		return st, fmt.Errorf("the connection to the leader was closed, but the task may be running, or start later; "+
			"check 'miniswarm service ps %s' before you run the command again", service)
	}
	if task := st.TaskID; task != "" {
		defer func() {
			cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupLimit)
			defer cancel()
			// The leader does this too when an attached task's request ends, but the next command must not find it.
			err := callOneOff(cleanup, dc.Cli.Client(), api.StopTask, task)
			refusal, refused := errors.AsType[*daemonclient.RefusalError](err)
			gone := st.Ended || refused && refusal.Status == http.StatusNotFound
			if err != nil && ctx.Err() != nil && !gone {
				fmt.Fprintf(dc.Err(), "The task may still run; use 'miniswarm task stop %s'. Stopping it failed: %v\n",
					task, err)
			}
		}()
	}
	if !outlast() {
		return st, ctx.Err()
	}
	if err != nil || st.Ended {
		return st, err
	}
	return attachAndStart(holding, dc, st.TaskID, req, statuses)
}

// requestOneOff asks for a task. The channel has its statuses, and is closed when the request or ctx ends.
func requestOneOff(
	ctx context.Context, dc command.Cli, reader *sync.WaitGroup, service string, req api.RunRequest,
) (<-chan api.RunStatus, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	response, err := daemonclient.Open(ctx, dc.Client(), api.RunTask.Method(), api.RunTask.Path(service),
		http.Header{"Content-Type": {"application/json"}}, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	statuses := make(chan api.RunStatus)
	reader.Go(func() {
		defer close(statuses)
		defer response.Close()
		for lines := json.NewDecoder(response); ; {
			var st api.RunStatus
			if lines.Decode(&st) != nil {
				return
			}
			select {
			case statuses <- st:
			case <-ctx.Done():
				return
			}
		}
	})
	return statuses, nil
}

// awaitState returns the first status in which the task has reached a state or has ended. It says what takes time.
func awaitState(dc command.Cli, statuses <-chan api.RunStatus, goal swarm.TaskState) (st api.RunStatus, err error) {
	var said []string
	say := func(text string) {
		if !slices.Contains(said, text) {
			said = append(said, text)
			fmt.Fprintln(dc.Err(), screen.WithoutControls(text))
		}
	}
	for slow := time.After(waitNoticeDelay); !st.Ended && (cluster.Before(st.State, goal) || st.Stopping != ""); {
		select {
		case <-slow:
			if st.Node != "" && st.Waiting == "" {
				say("Waiting for node " + st.Node + " to get the image and create the container.")
			}
		case next, open := <-statuses:
			if !open {
				return st, errors.New("lost the connection to the leader before the task had started; try again")
			}
			st = next
			for line := range strings.Lines(st.Warning) {
				say("Warning: " + strings.TrimSpace(line))
			}
			if st.Waiting != "" {
				say("Waiting: " + st.Waiting)
			}
		}
	}
	return st, nil
}
