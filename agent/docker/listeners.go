package docker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/healthcheck"
)

const (
	// The pause between two checks grows from minCheckPause to maxCheckPause.
	minCheckPause = 5 * time.Millisecond
	maxCheckPause = 50 * time.Millisecond
)

// waitForListeners gives a container without a health check time to open its published ports and the ports of its
// domains, so that it gets no traffic before it listens. This covers ports that are in no baseline (the record of how
// the last good version listened), as at a first start. The wait is a few seconds. It is longer while all ports are
// closed and one is likely to open: the image exposes it, the version has run before, as in a rollback or failover, or
// the replica is new in a stack, whose release must not succeed before the program has started. It returns early if the
// container exits.
func (c *Controller) waitForListeners(ctx context.Context, sub *Subscription, have container.InspectResponse) error {
	ports, exposed := c.servedPorts(), c.allExposedPorts()
	promised := slices.ContainsFunc(ports, func(p uint16) bool { return slices.Contains(exposed, p) })
	if c.rt.Listeners == nil || len(ports) == 0 || have.State.Pid == 0 {
		return nil
	}
	started, timeout := healthcheck.StartedAt(have), cluster.ListenGrace
	pauses := retry.Pauses{Min: minCheckPause, Max: maxCheckPause}
	for {
		open, err := c.rt.Listeners(have.State.Pid)
		// A process that has exited listens on nothing, and the engine will report its exit.
		if ignoreExited(err) != nil {
			c.log.Debug("cannot read container's listening ports", "err", err)
			return nil
		}
		closed := slices.DeleteFunc(slices.Clone(ports), func(p uint16) bool { _, ok := open[p]; return ok })
		if len(closed) == 0 {
			c.Readiness.setCause(cmp.Or(c.Readiness.Cause(), cluster.CauseListening))
			return nil
		}
		now, _ := c.Readiness.Get()
		age, longest := time.Since(started), max(cluster.ListenGrace, min(now.Timeout, lenientTimeout))
		awaitsExposedPort := promised && len(closed) == len(ports)
		hasRunBefore := now.Rollback || now.Failover
		awaitsFirstPort := (hasRunBefore || c.isNewInStack()) && len(open) == 0
		if awaitsExposedPort || awaitsFirstPort {
			timeout = min(age+cluster.ListenGrace, longest) // a program does not open all its ports at one moment
		}
		switch {
		case age >= timeout:
			c.log.Info("container is not listening", "ports", ports, "after", timeout,
				"effect", "the task counts as running, but connections to at least one of these ports fail",
				"todo", "check the target ports, and that the program listens on 0.0.0.0; "+
					"give a slow program a health check")
			return nil
		case age >= cluster.ListenGrace:
			c.showProblem(fmt.Sprintf("not ready yet: it has %s to listen on port %d at 0.0.0.0", longest, closed[0]))
		default:
			c.showProblem("")
		}
		select {
		case <-time.After(min(pauses.Next(), timeout-age)):
		case <-sub.C:
			if have, err := c.inspect(ctx); err != nil || !have.State.Running {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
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
