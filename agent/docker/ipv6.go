package docker

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// This file gives a container its IPv6 addresses, and detects on which published ports it listens over IPv6. The
// result, a list of words such as "networks 8000/tcp" ([protocol.IPv6]), reaches the leader in the task's status and
// tells all nodes which IPv6 traffic they can route to the replica.

// A program may begin to listen at any time. The pause between two checks grows from minIPv6Pause to maxIPv6Pause.
const (
	minIPv6Pause = 250 * time.Millisecond
	maxIPv6Pause = 30 * time.Second
)

// askForIPv6 adds the task's IPv6 addresses to a container. names has the engine's networks by id.
func (c *Controller) askForIPv6(want *engineclient.Container, names map[string]string) {
	for _, a := range c.task.NetworksAttachments {
		for _, n := range want.Networks {
			addr := c.rt.Networks.Address6(a)
			if n.Network == names[a.Network.ID] && addr.IsValid() && n.Endpoint.IPAMConfig != nil {
				n.Endpoint.IPAMConfig.IPv6Address = addr.String()
			}
		}
	}
}

// IPv6 returns how the running container can be reached over IPv6.
func (c *Controller) IPv6() protocol.IPv6 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ipv6
}

// mayHaveIPv6 reports whether the task is on a network with IPv6, and has not disabled IPv6.
func (c *Controller) mayHaveIPv6() bool {
	if disablesIPv6(c.task) {
		return false
	}
	return c.rt.Networks != nil && c.rt.Networks.IPv6 != nil && slices.ContainsFunc(c.task.NetworksAttachments,
		func(a swarm.NetworkAttachment) bool { return dualstack.Of(&a.Network).V6.IsValid() })
}

func disablesIPv6(t *cluster.Task) bool {
	for key, value := range t.Spec.ContainerSpec.Sysctls {
		if strings.HasSuffix(key, "disable_ipv6") && value != "0" {
			return true
		}
	}
	return false
}

// watchIPv6 repeats checkIPv6 until stop is called.
func (c *Controller) watchIPv6() (stop func()) {
	if !c.canReportStatus() || !c.mayHaveIPv6() {
		return func() {}
	}
	quit, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		pauses := retry.Pauses{Min: minIPv6Pause, Max: maxIPv6Pause}
		for {
			select {
			case <-quit:
				return
			case <-time.After(pauses.Next()):
			}
			if c.checkIPv6() {
				c.reportStatus()
			}
		}
	}()
	return func() { close(quit); <-done }
}

// checkIPv6 finds out how the running container can be reached over IPv6. A port counts even after the program has
// closed its listener, because its connections need their routes.
func (c *Controller) checkIPv6() (changed bool) {
	st, _ := c.Status()
	if st.PID == 0 || !c.mayHaveIPv6() {
		return false
	}
	var now protocol.IPv6
	if !c.rt.Networks.IPv6.Off() {
		var err error
		if now, err = c.withIPv6Ports(c.IPv6(), st.PID); err != nil {
			c.log.Debug("cannot give replica IPv6, retrying", "err", err)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasIPv6Addresses && !c.rt.Networks.IPv6.Off() {
		now = now.With(protocol.IPv6Networks)
	}
	changed, c.ipv6 = now != c.ipv6, now
	return changed
}

// hasIPv6Addresses reports whether a task has networks that were created with IPv6, and its container has its IPv6
// address on all of them.
func hasIPv6Addresses(t *cluster.Task, have container.InspectResponse) (all bool) {
	for _, a := range t.NetworksAttachments {
		if !isIPv6Overlay(a.Network) || have.NetworkSettings == nil {
			continue
		}
		if !hasIPv6Address(have, dualstack.Of(&a.Network).To6(bridges.AddressOf(a))) {
			return false
		}
		all = true
	}
	return all
}

// isIPv6Overlay reports whether a network is an overlay network other than ingress that was created with IPv6.
func isIPv6Overlay(n swarm.Network) bool {
	return n.Spec.IPv6Enabled && !n.Spec.Ingress && !bridges.IsLocal(n)
}

func hasIPv6Address(have container.InspectResponse, addr netip.Addr) bool {
	for _, e := range have.NetworkSettings.Networks {
		if e != nil && e.GlobalIPv6Address == addr.String() {
			return true
		}
	}
	return false
}

// withIPv6Ports adds the target ports on which the process has begun to listen on IPv6, and makes them reachable.
func (c *Controller) withIPv6Ports(known protocol.IPv6, pid int) (protocol.IPv6, error) {
	i := slices.IndexFunc(c.task.NetworksAttachments,
		func(a swarm.NetworkAttachment) bool { return a.Network.Spec.Ingress })
	if i < 0 {
		return known, nil
	}
	var fresh []plan.PortKey
	now, open := known, map[plan.Protocol]map[uint16]bool{}
	for _, p := range endpointPorts(c.task) {
		proto, err := plan.ParseProtocol(string(cluster.Transport(p)))
		port := uint16(p.TargetPort)
		word := protocol.IPv6Port(port, proto.String())
		if err != nil || p.PublishMode == swarm.PortConfigPublishModeHost || now.Has(word) {
			continue
		}
		if open[proto] == nil {
			if open[proto], err = ipv6Listeners(pid, proto); err != nil {
				return known, fmt.Errorf("look for IPv6 listeners: %w", err)
			}
		}
		if open[proto][port] && len(now) < maxIPv6Text {
			now, fresh = now.With(word), append(fresh, plan.PortKey{Protocol: proto, Port: port})
		}
	}
	if len(fresh) > 0 {
		if err := c.rt.Networks.IPv6.Attach(pid, bridges.AddressOf(c.task.NetworksAttachments[i]), fresh); err != nil {
			return known, err
		}
	}
	return now, nil
}

// maxIPv6Text limits what a task adds to its status and to the routing table. It has room for 100 ports. The proxy
// serves the others.
const maxIPv6Text = 1000
