package docker

import (
	"context"
	"strconv"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-connections/nat"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/engine/healthcheck"
)

// This file finds and inspects a task's container, and caches its state in the controller for the task's status. The
// health that inspect returns is corrected for the extra checks after a start (package healthcheck), and for failures
// while this node delayed connections to another service (heldchecks.go).

// removedError is the name of a container that no longer exists.
type removedError string

// Error begins with the engine's words, which clients match on.
func (e removedError) Error() string {
	return "No such container: " + string(e) + "; it was removed on its node, for example by 'docker rm'"
}

// find returns the id of the task's container, or "" if there is none. If the id is not known, find looks for the
// name, and checks the label: another program may have a container with that name.
func (c *Controller) find(ctx context.Context) (id string, err error) {
	if st, _ := c.Status(); st.ContainerID != "" {
		return st.ContainerID, nil
	}
	have, err := c.rt.Engine.Inspect(ctx, c.task.FullName())
	switch {
	case cerrdefs.IsNotFound(err):
		return "", nil
	case err != nil: // have is empty, and have.ID would panic
		return "", err
	case have.Config.Labels[engineclient.LabelTaskID] != c.task.ID:
		return "", nil
	}
	return have.ID, nil
}

// inspect asks the engine for the container and records its state for Status.
func (c *Controller) inspect(ctx context.Context) (have container.InspectResponse, err error) {
	id, err := c.find(ctx)
	if err != nil {
		return have, err
	}
	if id != "" {
		have, err = c.rt.Engine.Inspect(ctx, id)
	}
	if id == "" || cerrdefs.IsNotFound(err) {
		return have, removedError(c.task.FullName())
	}
	if err != nil {
		return have, err
	}
	if have.State.Running {
		c.recordProcess(have)
	}
	if c.SeenStarted != nil && have.State.Status != container.StateCreated {
		c.seenStarted.Do(func() { c.SeenStarted(have) })
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status = swarm.ContainerStatus{ContainerID: have.ID, PID: have.State.Pid, ExitCode: have.State.ExitCode}
	c.started = healthcheck.StartedAt(have)
	c.exposed, c.hasExited = exposedPorts(have), have.State.Status == container.StateExited
	have.State.Health = c.early.Observe(have)
	have.State.Health = c.withoutHeldChecks(have)
	if c.failedCheck == "" && healthcheck.Status(have) == container.Unhealthy {
		c.failedCheck = healthcheck.LastOutput(have.State.Health)
	}
	if have.State.Running {
		c.ports, c.hasIPv6Addresses = portStatus(c.task, have), hasIPv6Addresses(c.task, have)
	}
	return have, nil
}

// portStatus returns the host ports on which the engine published the task's ports.
func portStatus(t *cluster.Task, have container.InspectResponse) swarm.PortStatus {
	var out swarm.PortStatus
	if have.NetworkSettings == nil {
		return out
	}
	for _, p := range endpointPorts(t) {
		if p.PublishMode != swarm.PortConfigPublishModeHost {
			continue
		}
		seen := map[string]bool{} // engines list a port twice, for IPv4 and IPv6
		for _, b := range have.NetworkSettings.Ports[nat.Port(containerPort(p))] {
			n, err := strconv.ParseUint(b.HostPort, 10, 16)
			if err != nil || seen[b.HostPort] || !isAtRequestedAddress(b, p) {
				continue
			}
			seen[b.HostPort] = true
			out.Ports = append(out.Ports, swarm.PortConfig{Protocol: p.Protocol, TargetPort: p.TargetPort,
				PublishedPort: uint32(n), PublishMode: swarm.PortConfigPublishModeHost})
		}
	}
	return out
}

// isAtRequestedAddress reports whether a binding has the host address that the port names, if it names one.
func isAtRequestedAddress(b nat.PortBinding, p swarm.PortConfig) bool {
	addr := cluster.HostAddress(p)
	return !addr.IsValid() || addr.String() == b.HostIP
}
