package docker

import (
	"context"
	"errors"
	"fmt"
	"sync"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/engine/healthcheck"
)

// Start starts the container. It returns when the container runs and, if it has a health check, is healthy. Without a
// health check it returns when the container listens on its ports in the routing mesh, or after a few seconds. In an
// update, it must also meet the baseline: listen and respond as the last good version did (readiness.go). A container
// that was started before is not started again. If it has exited with code 0 and nothing was expected of it, Start
// succeeds.
func (c *Controller) Start(ctx context.Context) error {
	defer c.watchForServer(ctx)()
	err := c.rt.Presence.during(ctx, c.startAndAwaitHealth)
	if errors.Is(err, engineclient.ErrUnavailable) && c.rt.Presence.Gone() && c.exitedUnseen() {
		return c.rt.Presence.unseenExit()
	}
	return err
}

func (c *Controller) startAndAwaitHealth(ctx context.Context) error {
	sub := c.rt.Watcher.Subscribe(c.task.ID)
	defer sub.Close()
	err := c.startIfCreated(ctx)
	if !c.process.mayRun && isMissingObject(err) {
		// A prepared task may wait for long. 'docker system prune' then takes its container, image or networks.
		if err = c.prepareAgain(ctx); err == nil {
			err = c.startIfCreated(ctx)
		}
	}
	if err != nil {
		return err
	}
	c.setShownHealth("") // the error of an earlier attempt has replaced it

	stopRedirect := func() {}
	defer func() { stopRedirect() }()
	setUpNetwork := sync.OnceFunc(func() {
		c.announce() // to become healthy, the container may need its peers
		stopRedirect = c.keepRedirect(ctx)
	})

	watchListener, stopWatching := c.watchUnhealthyListener(ctx)
	defer stopWatching()

	waited := false // for the container's listeners
	for {
		epoch := c.rt.Watcher.Epoch()
		have, err := c.inspect(ctx)
		if err != nil {
			return err
		}
		if !have.State.Running && !waited && c.mustMeetBaseline() {
			return exitedUnready(c.exit(ctx, have), "")
		}
		if !have.State.Running {
			return c.exit(ctx, have)
		}
		c.runningEpoch = epoch
		setUpNetwork()
		switch healthcheck.Status(have) {
		case container.NoHealthcheck:
			if waited {
				if exited, err := c.awaitUnnoticedExit(ctx, sub, have); exited || err != nil {
					return err
				}
				c.checkIPv6()
				return nil
			}
			if err := c.awaitReadiness(ctx, sub, have); err != nil {
				return err
			}
			if st, _ := c.Status(); st.PID == 0 { // it has exited with 0 during that wait
				return nil
			}
			if err := c.waitForListeners(ctx, sub, have); err != nil {
				return err
			}
			c.markIfNotListening()
			waited = true
			continue // the container may have exited in the meantime
		case container.Healthy:
			stopWatching()
			if c.mayBeInSetup(have) {
				if !retry.Sleep(ctx, setupPoll) {
					return context.Cause(ctx)
				}
				continue
			}
			c.forgetFailedCheck()
			if err := c.awaitReadiness(ctx, sub, have); err != nil {
				return err
			}
			c.checkIPv6()
			return nil
		}
		watchListener()
		if err := c.awaitFirstHealth(ctx, sub, have); err != nil {
			return err
		}
	}
}

// isMissingObject reports whether err says that the container, or something that it needs, no longer exists.
func isMissingObject(err error) bool {
	return cerrdefs.IsNotFound(err) || errors.As(err, new(removedError))
}

func (c *Controller) startIfCreated(ctx context.Context) error {
	have, err := c.inspect(ctx)
	if err != nil {
		return err
	}
	if have.State.Status != container.StateCreated {
		c.process.mayRun = true
		return c.stopIfHalfStarted(ctx, have)
	}
	l := &launch{Controller: c, have: have}
	return runHooks(ctx, l.startHooks())
}

// endEarlierAttempt makes sure that no process is left from a start that the engine has not recorded.
func (l *launch) endEarlierAttempt(ctx context.Context) error {
	if err := l.killUnrecorded(ctx); err != nil {
		return err
	}
	l.process.mayRun = false
	return nil
}

func (l *launch) writeHosts(ctx context.Context) error { return l.fillHosts(ctx, l.have) }

func (l *launch) beforeStart(ctx context.Context) error {
	if l.BeforeStart == nil {
		return nil
	}
	return l.BeforeStart(ctx, l.have)
}

func (l *launch) bringEdits(ctx context.Context) error {
	BringEdits(ctx, l.rt, l.task) // not in Prepare: the task before this one may write until it has stopped
	return nil
}

func (l *launch) startContainer(ctx context.Context) error { return l.start(ctx, l.have.ID) }

func (c *Controller) mayStart(ctx context.Context) error {
	if c.MayStart == nil {
		return nil
	}
	return c.MayStart(ctx)
}

// prepareAgain replaces a container that was never started.
func (c *Controller) prepareAgain(ctx context.Context) error {
	if st, _ := c.Status(); st.ContainerID != "" {
		if err := c.rt.Engine.Remove(ctx, st.ContainerID); err != nil {
			return err
		}
	}
	return c.Prepare(ctx)
}

func (c *Controller) start(ctx context.Context, id string) error {
	done, err := c.rt.slot(ctx)
	if err != nil {
		return err
	}
	defer done()
	if err := c.mayStart(ctx); err != nil { // again, because copying data and waiting for the slot can take long
		return err
	}
	c.runningEpoch = c.rt.Watcher.Epoch()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineclient.CallTimeout)
	defer cancel()
	err = c.rt.Engine.Start(ctx, id)
	c.process.mayRun, c.process.startFailed = !cerrdefs.IsNotFound(err), err != nil
	if err != nil && !errors.Is(err, engineclient.ErrUnavailable) {
		err = fmt.Errorf("starting container failed: %w", err)
	}
	return err
}
