package docker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/agent/docker/internal/healthcheck"
	"github.com/miniswarm/miniswarm/agent/docker/internal/procinfo"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
)

const (
	// acceptLimit is how long a container that is being stopped may take to accept waiting connections.
	acceptLimit = 2 * time.Second
	// The pause between two checks grows from minCheckPause to maxCheckPause.
	minCheckPause = 5 * time.Millisecond
	maxCheckPause = 50 * time.Millisecond
)

// waitForListeners gives a container without a health check time to open the ports of the routing mesh and of domains
// that are in no baseline, as at a first start. That is a moment, or longer while all are closed and there is reason to
// expect one: the image exposes it, or this version has run before. It returns early if the container exits.
func (c *Controller) waitForListeners(ctx context.Context, sub *Subscription, have container.InspectResponse) error {
	ports, exposed := c.servedPorts(), c.allExposedPorts()
	promised := slices.ContainsFunc(ports, func(p uint16) bool { return slices.Contains(exposed, p) })
	if c.rt.Listeners == nil || len(ports) == 0 || have.State.Pid == 0 {
		return nil
	}
	started, patience := healthcheck.StartedAt(have), tasktime.ListenGrace
	pauses := retry.Pauses{Min: minCheckPause, Max: maxCheckPause}
	for {
		open, err := c.rt.Listeners(have.State.Pid)
		if procinfo.IgnoreExited(err) != nil { // a process that has ended listens on nothing, and the engine will report it
			c.log.Debug("cannot read container's listening ports", "err", err)
			return nil
		}
		closed := slices.DeleteFunc(slices.Clone(ports), func(p uint16) bool { _, ok := open[p]; return ok })
		if len(closed) == 0 {
			c.Readiness.setCause(cmp.Or(c.Readiness.Cause(), cluster.CauseListening))
			return nil
		}
		now, _ := c.Readiness.Get()
		age, longest := time.Since(started), max(tasktime.ListenGrace, min(now.Timeout, lenientTimeout))
		if promised && len(closed) == len(ports) || now.Rollback && len(open) == 0 {
			patience = min(age+tasktime.ListenGrace, longest) // a program does not open all its ports at one moment
		}
		switch {
		case age >= patience:
			c.log.Info("container is not listening", "ports", ports, "after", patience,
				"effect", "the task counts as running, but connections to at least one of these ports fail",
				"todo", "check the target ports, and that the program listens on 0.0.0.0; "+
					"give a slow program a health check")
			return nil
		case age >= tasktime.ListenGrace:
			c.showProblem(fmt.Sprintf("not ready yet: it has %s to listen on port %d at 0.0.0.0", longest, closed[0]))
		default:
			c.showProblem("")
		}
		select {
		case <-time.After(min(pauses.Next(), patience-age)):
		case <-sub.C:
			if have, err := c.inspect(ctx); err != nil || !have.State.Running {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// waitForAccepts waits until the container has accepted all waiting connections. The routing mesh sends no new ones
// to a container that is being stopped. But a busy program may have some left, and closing the listener would reset
// them. waitForAccepts returns early when ctx ends, and if the kernel does not tell.
func (c *Controller) waitForAccepts(ctx context.Context) {
	st, _ := c.Status()
	shared := slices.ContainsFunc(c.task.NetworksAttachments, func(a swarm.NetworkAttachment) bool {
		name, ok := bridges.Predefined(a.Network)
		return ok && container.NetworkMode(name).IsHost() // the table has listeners of other programs too
	})
	if c.rt.Listeners == nil || st.PID == 0 || shared {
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

// meshPorts returns the TCP ports inside the container that the routing mesh publishes.
func meshPorts(t *cluster.Task) []uint16 {
	var out []uint16
	for _, p := range endpointPorts(t) {
		if p.PublishMode != swarm.PortConfigPublishModeHost && cluster.Transport(p) == swarm.PortConfigProtocolTCP {
			out = append(out, uint16(p.TargetPort))
		}
	}
	return out
}
