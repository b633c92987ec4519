package docker

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// Shutdown performs a graceful shutdown of the container, with its grace period. It first waits until the container
// has accepted all queued connections. It does nothing if the container does not run or does not exist.
func (c *Controller) Shutdown(ctx context.Context) error {
	c.waitForAccepts(ctx)
	c.forgetClosed(ctx)
	err := c.rt.Presence.during(ctx, c.stopGracefully)
	if errors.Is(err, engineclient.ErrUnavailable) && c.rt.Presence.Gone() {
		return c.stopWithoutEngine(ctx)
	}
	return err
}

// stop stops a container that has failed, or is of no use. It has no work to finish, so it gets no longer default.
func (c *Controller) stop(ctx context.Context) error {
	return c.stopWithin(ctx, c.task.Spec.ContainerSpec.StopGracePeriod)
}

func (c *Controller) stopWithin(ctx context.Context, grace *time.Duration) error {
	id, err := c.find(ctx)
	if id == "" || err != nil {
		return err
	}
	err = c.rt.Engine.Stop(ctx, id, grace)
	if cerrdefs.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	// This records the exit code for the last status. The container may be gone, which is no error.
	if have, err := c.inspect(ctx); err == nil && have.State.Status == container.StateCreated {
		return c.killUnrecorded(ctx)
	}
	return nil
}

// acceptLimit is how long a container that is being stopped may take to accept waiting connections.
const acceptLimit = 2 * time.Second

// waitForAccepts waits until the container has accepted all waiting connections. The routing mesh sends no new ones
// to a container that is being stopped. But a busy program may have some left, and closing the listener would reset
// them. waitForAccepts returns early when ctx ends, and if the kernel does not tell.
func (c *Controller) waitForAccepts(ctx context.Context) {
	st, _ := c.Status()
	if c.rt.Listeners == nil || st.PID == 0 || c.sharesSockets() {
		return
	}
	limit := time.NewTimer(acceptLimit)
	defer limit.Stop()
	pauses := retry.Pauses{Min: minCheckPause, Max: maxCheckPause}
	for {
		open, err := c.rt.Listeners(st.PID)
		waiting := 0
		for _, n := range open {
			waiting += n
		}
		if err != nil || waiting == 0 {
			return
		}
		select {
		case <-time.After(pauses.Next()):
		case <-limit.C:
			c.log.Info("stopping container with waiting connections", "waiting", waiting, "after", acceptLimit,
				"effect", "connections that the program does not accept before it ends are reset",
				"todo", "if this repeats, check whether the program hangs or the service needs more replicas")
			return
		case <-ctx.Done():
			return
		}
	}
}

// sharesSockets reports whether the container is on the host's network, which has the sockets of other programs too.
func (c *Controller) sharesSockets() bool {
	return slices.ContainsFunc(c.task.NetworksAttachments, func(a swarm.NetworkAttachment) bool {
		name, ok := bridges.Predefined(a.Network)
		return ok && container.NetworkMode(name).IsHost()
	})
}

// forgetClosed removes the closed connections to a running container from conntrack. After a failure the engine
// removes them.
func (c *Controller) forgetClosed(ctx context.Context) {
	var addrs []netip.Addr
	for _, a := range c.task.NetworksAttachments {
		for _, addr := range []netip.Addr{bridges.AddressOf(a), dualstack.Of(&a.Network).To6(bridges.AddressOf(a))} {
			if addr.IsValid() {
				addrs = append(addrs, addr)
			}
		}
	}
	if st, _ := c.Status(); c.rt.ForgetClosed == nil || st.PID == 0 || len(addrs) == 0 {
		return
	}
	if err := c.rt.ForgetClosed(ctx, addrs); err != nil {
		c.log.Debug("cannot clear container's conntrack entries early", "err", err,
			"effect", "Docker Engine clears them when the container has stopped; no action is needed")
	}
}

// Remove removes the container, running or not, with its anonymous volumes and its files.
func (c *Controller) Remove(ctx context.Context) error {
	id, err := c.find(ctx)
	if err == nil && id != "" {
		err = c.rt.Engine.Remove(ctx, id)
	}
	if err != nil {
		return err
	}
	if c.rt.Hosts != nil { // not in Discard: the engine needs the file to copy from a stopped container
		return errors.Join(c.rt.Hosts.Remove(c.task.ID), c.Discard())
	}
	return c.Discard()
}
