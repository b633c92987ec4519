package dockercli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/cli/cli/command/container"
	"github.com/docker/docker/api/types"
	containertypes "github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// This file attaches the terminal to the one-off task of "service run", as "docker run" does for a container. The
// task's container is created but not started until the streams are connected, so that no output is lost.

const (
	// maxInterrupts is the number of termination signals after which "service run" stops waiting, as "docker run" does.
	maxInterrupts = 3
	// reasonLimit is how long it waits for the leader to say why the task's output has broken off.
	reasonLimit = time.Second

	signalRetryPause = 250 * time.Millisecond
)

// attachAndStart connects the command's streams and signals to a prepared task, starts it, and waits until it exits.
func attachAndStart(
	ctx context.Context, dc *replicaCLI, task string, req api.RunRequest, statuses <-chan api.RunStatus,
) (st api.RunStatus, err error) {
	if err := dc.connectTask(task); err != nil {
		return st, err
	}
	conn, err := dc.Client().ContainerAttach(ctx, task,
		containertypes.AttachOptions{Stream: true, Stdin: req.Interactive, Stdout: true, Stderr: true})
	if err != nil {
		return st, fmt.Errorf("the command has not run: cannot attach to its task: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var forwarder sync.WaitGroup
	defer forwarder.Wait()
	defer cancel()
	defer conn.Close()
	if req.Interactive && req.TTY {
		defer dc.In().RestoreTerminal()
		defer dc.Out().RestoreTerminal()
		if err := errors.Join(dc.In().SetRawTerminal(), dc.Out().SetRawTerminal()); err != nil {
			return st, fmt.Errorf("the command has not run: cannot set up the terminal: %w", err)
		}
	}
	// Signals wait in forwarded until the container runs.
	forwarded, interrupts := make(chan os.Signal, 128), make(chan os.Signal, maxInterrupts)
	signal.Notify(forwarded)
	defer signal.Stop(forwarded)
	signal.Notify(interrupts, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(interrupts)
	if err := callOneOff(ctx, dc.Cli.Client(), api.StartTask, task); err != nil {
		return st, err
	}
	output := make(chan error, 1)
	go func() { output <- copyStreams(ctx, dc, conn, task, req) }() // ends with conn, unless nobody reads the output
	running := sync.OnceFunc(func() {
		forwarder.Go(func() { container.ForwardAllSignals(ctx, signalRetrier{dc.Client()}, task, forwarded) })
		if req.TTY && dc.Out().IsTerminal() {
			_ = container.MonitorTtySize(ctx, dc, task, false) // it has no errors
		}
	})
	var broken error
	var giveUp <-chan time.Time
	for interrupted := 0; !st.Ended || st.Exited && output != nil; {
		select {
		case next, open := <-statuses:
			if !open && !st.Ended {
				return st, errRunLost
			} else if !open {
				statuses = nil
			} else if st = next; st.State == swarm.TaskStateRunning {
				running()
			}
		case broken = <-output:
			if output = nil; broken != nil {
				giveUp = time.After(reasonLimit)
			}
		case <-giveUp:
			if st.Stopping != "" {
				return st, errors.New(st.Stopping)
			}
			return st, broken
		case <-interrupts:
			if interrupted++; interrupted == maxInterrupts {
				fmt.Fprintln(dc.Err(), "The command has not exited after three signals; its task is being stopped.")
				return st, context.Canceled
			}
		}
	}
	if st.Exited {
		return st, broken
	}
	return st, nil
}

// signalRetrier repeats a signal until the task's node is reachable, because the task outlasts an interruption.
type signalRetrier struct{ client.APIClient }

// ContainerKill sends a signal.
func (c signalRetrier) ContainerKill(ctx context.Context, task, signal string) error {
	for {
		err := c.APIClient.ContainerKill(ctx, task, signal)
		if !cerrdefs.IsUnavailable(err) || !retry.Sleep(ctx, signalRetryPause) {
			return err
		}
	}
}

// copyStreams copies input and output. It returns nil if the output has ended because the container has exited.
func copyStreams(
	ctx context.Context, dc *replicaCLI, conn types.HijackedResponse, task string, req api.RunRequest,
) (err error) {
	if req.Interactive {
		go func() { // a read of standard input cannot be interrupted, so this may last until the process ends
			_, _ = io.Copy(conn.Conn, dc.In()) // the output shows a broken connection
			_ = conn.CloseWrite()
		}()
	}
	if req.TTY {
		_, err = io.Copy(dc.Out(), conn.Reader)
	} else {
		_, err = stdcopy.StdCopy(dc.Out(), dc.Err(), conn.Reader)
	}
	if _, local := errors.AsType[*os.PathError](err); local {
		return fmt.Errorf("cannot forward the output, so the task is being stopped: %w", err)
	}
	if err != nil && !req.Interactive { // a connection with unread input also ends with an error
		return errRunLost
	}
	// A connection that breaks may look like the end of the output.
	c, err := dc.Client().ContainerInspect(ctx, task)
	if err != nil || c.State.Running {
		return errRunLost
	}
	return nil
}
