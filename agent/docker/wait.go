package docker

import (
	"context"
	"errors"
	"slices"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/engine/healthcheck"
)

// errRestarted means that the container has a new process, and was never seen stopped.
var errRestarted = errors.New("the container was restarted")

// Wait waits until the container has exited. It returns nil for exit code 0, and an [ExitError] otherwise. It stops a
// container that becomes unhealthy, unless it is only overloaded (overload.go). While the engine is gone, it watches
// the container's process. For the duration of the wait, background goroutines maintain the container's NAT rules,
// announce its addresses, and report changes of its listening ports.
//
// A container that was restarted before its exit was seen keeps its task. It has a new network namespace, so the
// background work begins again.
func (c *Controller) Wait(ctx context.Context) error {
	for {
		if err := c.waitForProcess(ctx); !errors.Is(err, errRestarted) {
			return err
		}
		if c.canReportStatus() {
			c.reportStatus() // the PID has changed, and perhaps the host ports
		}
	}
}

func (c *Controller) waitForProcess(ctx context.Context) error {
	defer c.keepRedirect(ctx)()
	defer c.watchIPv6()()
	defer c.repeatAnnouncement(ctx)()
	defer c.watchPorts(ctx)()
	defer c.watchForServer(ctx)()
	err := c.rt.Presence.during(ctx, c.waitForExit)
	for errors.Is(err, engineclient.ErrUnavailable) && c.rt.Presence.Gone() {
		if c.exitedUnseen() {
			return c.rt.Presence.unseenExit()
		}
		if !retry.Sleep(ctx, processPoll) {
			return context.Cause(ctx)
		}
	}
	return err
}

func (c *Controller) waitForExit(ctx context.Context) error {
	before, _ := c.Status()
	if err := c.keepDaemonSocket(ctx); err != nil {
		return err
	}
	sub := c.rt.Watcher.Subscribe(c.task.ID)
	defer sub.Close()
	var load overload
	defer load.endWatch()
	for {
		epoch, reported := c.rt.Watcher.Epoch(), c.ExposedPorts()
		have, err := c.inspect(ctx)
		if err != nil {
			return err
		}
		if !have.State.Running {
			return c.exit(ctx, have)
		}
		c.runningEpoch = epoch
		if before.PID != 0 && before.PID != have.State.Pid {
			return errRestarted
		}
		if c.canReportStatus() && !slices.Equal(reported, c.ExposedPorts()) {
			c.reportStatus() // an older agent has started the container
		}
		spared := c.spares(&load, have)
		failsRequiredCheck := healthcheck.Status(have) == container.Unhealthy && c.mustStayHealthy() && !spared
		if failsRequiredCheck || c.wasUnhealthy() {
			return c.drainAndStop(ctx)
		}
		if err := waitForHealth(ctx, sub, have); err != nil {
			return err
		}
	}
}
