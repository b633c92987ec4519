package docker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// A domain forwards requests to one port of a container. If the domain names no port (port 0), that is the only TCP
// port that the image exposes. This file finds the exposed ports, and checks that each domain leads to a usable port.

// exposedPorts returns the TCP ports that a task's container exposes, sorted. The engine has taken them from the image,
// and has added the targets of ports in host mode.
func exposedPorts(have container.InspectResponse) (ports protocol.ExposedPorts) {
	if have.Config == nil {
		return nil
	}
	for port := range have.Config.ExposedPorts {
		if first, last, err := port.Range(); err == nil && first > 0 && port.Proto() == string(swarm.PortConfigProtocolTCP) {
			ports = append(ports, uint16(first), uint16(last))
		}
	}
	slices.Sort(ports)
	ports = slices.Compact(ports)
	return ports[:min(len(ports), protocol.MaxExposedPorts)]
}

// ExposedPorts returns the TCP ports that the container exposes, if it is on the ingress network.
func (c *Controller) ExposedPorts() protocol.ExposedPorts {
	if !c.task.NeedsIngress() {
		return nil // no domain can lead to it
	}
	return c.allExposedPorts()
}

func (c *Controller) allExposedPorts() protocol.ExposedPorts {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.exposed
}

// checkDomainPorts returns an error if a domain of the task leads to no port of its new container. It is part of the
// preparation, so an update fails before it has stopped a replica that works.
func (c *Controller) checkDomainPorts(ctx context.Context) error {
	domains := domain.InLabels(c.task.ServiceAnnotations.Labels)
	if !slices.ContainsFunc(domains, func(d cluster.Domain) bool { return d.Port == 0 }) {
		return nil
	}
	if _, err := c.inspect(ctx); err != nil {
		return err
	}
	return domain.CheckPorts(domains, c.ExposedPorts())
}

// servedPorts returns the TCP ports of the container to which the routing mesh or the proxy sends clients.
func (c *Controller) servedPorts() []uint16 {
	ports := meshPorts(c.task)
	for _, d := range domain.InLabels(c.task.ServiceAnnotations.Labels) {
		if d.Port == 0 {
			d.Port = c.ExposedPorts().Only()
		}
		if d.Port != 0 && !slices.Contains(ports, d.Port) {
			ports = append(ports, d.Port)
		}
	}
	return ports
}

// DomainWarnings names the ports of domains on which the running container does not listen. 0 stands for the image's
// port. The task's own copy of the domains may be outdated, because a new port replaces no task.
func (c *Controller) DomainWarnings(ports []uint16) (warnings []string) {
	st, _ := c.Status()
	if c.rt.Listeners == nil || st.PID == 0 || len(ports) == 0 {
		return nil
	}
	open, err := c.rt.Listeners(st.PID)
	if err != nil {
		return nil // the container has just exited, or the kernel does not tell
	}
	misbound := c.misboundPorts()
	for _, port := range ports {
		port = cmp.Or(port, c.ExposedPorts().Only())
		if problem := misbound[port]; problem != "" {
			warnings = append(warnings, "a replica gets no requests for its domain: "+problem)
			continue
		}
		if _, ok := open[port]; ok {
			continue
		}
		advice := fmt.Sprintf("unless it is still starting, check that it listens on 0.0.0.0:%d", port)
		if len(open) > 0 {
			advice = fmt.Sprintf("it listens on %s; name the right port, as in NAME:%d",
				protocol.ExposedPorts(slices.Sorted(maps.Keys(open))), slices.Min(slices.Collect(maps.Keys(open))))
		}
		if port == 0 {
			warnings = append(warnings, "a replica gets no requests for a domain without a port, because its image "+
				"does not expose exactly one: write the domain as NAME:PORT")
		} else {
			warnings = append(warnings, fmt.Sprintf("a replica is not listening on port %d, "+
				"so requests for its domain fail: %s", port, advice))
		}
	}
	return warnings
}
