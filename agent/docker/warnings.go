package docker

import (
	"fmt"
	"maps"
	"slices"

	cerrdefs "github.com/containerd/errdefs"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

// Warnings returns what is wrong with a running container although its task counts as running. The texts do not name
// the task, so that those of a service's replicas are equal.
func (c *Controller) Warnings() (warnings []string) {
	c.mu.Lock()
	pid, pullErr := c.status.PID, c.pullErr
	c.mu.Unlock()
	if pullErr != nil && !cerrdefs.IsNotFound(pullErr) { // an image that was built on the node is in no registry
		warnings = append(warnings, fmt.Sprintf("a replica runs the node's copy of image %s, which may be old: %v; "+
			"'miniswarm service update --force %s' pulls again",
			c.task.Spec.ContainerSpec.Image, pullErr, c.task.ServiceAnnotations.Name))
	}
	warnings = append(warnings, c.editedFileWarnings()...)
	ports := meshPorts(c.task)
	if c.rt.Listeners == nil || pid == 0 {
		return warnings
	}
	open, err := c.rt.Listeners(pid)
	if err != nil {
		return warnings // the container has just exited, or the kernel does not tell
	}
	isUDP := func(p plan.PortKey) bool { return p.Protocol == plan.UDP }
	if err := c.redirectError(); err != nil && slices.ContainsFunc(c.redirectedPorts(), isUDP) {
		warnings = append(warnings, fmt.Sprintf("a replica may not respond at its published UDP ports: %v; "+
			"if it does not, publish them with mode=host", err))
	}
	misbound := c.misboundPorts()
	for _, port := range slices.Sorted(maps.Keys(misbound)) {
		_, reachable := open[port]
		if c.isForOtherServices(port, open) && !reachable && !slices.Contains(c.servedPorts(), port) {
			warnings = append(warnings, "a replica refuses connections from other services: "+misbound[port])
		}
	}
	for _, port := range ports {
		if problem := misbound[port]; problem != "" {
			return append(warnings, "a replica refuses connections to its published port: "+problem)
		}
	}
	if closed, isUp := c.closedPublishedPorts(open); closed != "" && !isUp {
		warnings = append(warnings, "a replica is not listening on port "+closed+" yet, and refuses connections; "+
			"give a slow program a health check, or check that it listens there on 0.0.0.0")
	}
	return warnings
}

// isForOtherServices reports whether other services probably connect to a port. The image's EXPOSE counts only if no
// port is open, because an image may expose an administrative port that is deliberately local.
func (c *Controller) isForOtherServices(port uint16, open map[uint16]int) bool {
	if readiness.InExpose(c.task.ServiceAnnotations.Labels, port) {
		return true
	}
	return len(open) == 0 && slices.Contains(c.allExposedPorts(), port)
}

// Notes is like Warnings, for what may be intended: published ports that a working container does not use.
func (c *Controller) Notes() []string {
	c.mu.Lock()
	pid := c.status.PID
	c.mu.Unlock()
	if c.rt.Listeners == nil || pid == 0 || len(meshPorts(c.task)) == 0 {
		return nil
	}
	open, err := c.rt.Listeners(pid)
	if closed, isUp := c.closedPublishedPorts(open); err == nil && closed != "" && isUp {
		return []string{"a replica is not listening on port " + closed + ", which is published; " +
			"if clients need it, check the application's configuration"}
	}
	return nil
}

// closedPublishedPorts lists the published ports on which the container listens at no address. isUp reports whether it
// has passed a check or listens on another one, so that it is probably not just slow.
func (c *Controller) closedPublishedPorts(open map[uint16]int) (list string, isUp bool) {
	const maxNamed = 8
	isUp = outcome.HasHealthCheck(&c.task.Spec) || c.Readiness.Cause() == cluster.CauseChecked
	misbound := c.misboundPorts()
	var closed []string
	for _, port := range slices.Compact(slices.Sorted(slices.Values(meshPorts(c.task)))) {
		if _, listens := open[port]; listens {
			isUp = true
		} else if misbound[port] == "" {
			closed = append(closed, fmt.Sprintf("%d/tcp", port))
		}
	}
	return humanize.FirstFew(closed, maxNamed), isUp
}

func (c *Controller) setPullError(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pullErr = err
}
