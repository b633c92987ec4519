package docker

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// Published ports and domains deliver traffic to a container's ingress address, but some programs listen only on the
// address of their host name. A redirect is a set of NAT rules in the container's network namespace that translates the
// first address to the second; see [nft.Redirect].

// A container with its own firewall may flush all rules, most likely when it starts. The pause between two checks grows
// from minRedirectPause to maxRedirectPause.
const (
	minRedirectPause = time.Second
	maxRedirectPause = 30 * time.Second
)

// redirectOf returns the addresses of a task's redirect, and whether it needs one.
func redirectOf(t *cluster.Task) (r nft.Redirect, needed bool) {
	for _, a := range t.NetworksAttachments {
		if _, ok := bridges.Predefined(a.Network); ok {
			return nft.Redirect{}, false // the container has no other network, and may share the node's namespace
		}
		if isIngress(a) {
			r.Ingress = bridges.AddressOf(a)
		}
	}
	if own := ownAddresses(t); len(own) > 0 {
		r.Own = own[0]
	}
	return r, r.Ingress.IsValid() && r.Own.IsValid()
}

// redirectedPorts returns the targets of the task's ports in the routing mesh, and of its domains.
func (c *Controller) redirectedPorts() (ports []plan.PortKey) {
	add := func(protocol plan.Protocol, port uint16) {
		ports = append(ports, plan.PortKey{Protocol: protocol, Port: port})
	}
	tcp := c.servedPorts()
	told, _ := c.Readiness.Get()
	for _, d := range told.Domains { // a new port replaces no task
		if port := cmp.Or(d.Port, c.ExposedPorts().Only()); port != 0 && !slices.Contains(tcp, port) {
			tcp = append(tcp, port)
		}
	}
	for _, port := range tcp {
		add(plan.TCP, port)
	}
	for _, p := range endpointPorts(c.task) {
		if p.PublishMode != swarm.PortConfigPublishModeHost && cluster.Transport(p) == swarm.PortConfigProtocolUDP {
			add(plan.UDP, uint16(p.TargetPort))
		}
	}
	return ports
}

// keepRedirect makes published ports and domains reach the address of the container's host name. It returns after the
// first attempt, and keeps the rules current until stop is called. A failure does not fail the task, because most
// programs work without the rules.
func (c *Controller) keepRedirect(ctx context.Context) (stop func()) {
	r, needed := redirectOf(c.task)
	if c.rt.Redirect == nil || !needed {
		return func() {}
	}
	apply := func() {
		st, _ := c.Status()
		if st.PID == 0 {
			return
		}
		r.Ports = c.redirectedPorts()
		err := c.rt.Redirect(st.ContainerID, st.PID, r)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.redirectErr = err
	}
	apply()
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		pauses := retry.Pauses{Min: minRedirectPause, Max: maxRedirectPause}
		for {
			select {
			case <-time.After(pauses.Next()):
			case <-c.Readiness.domainsChanged:
			case <-ctx.Done():
				return
			}
			apply()
		}
	})
	return func() { cancel(); wg.Wait() }
}

// redirectError returns why the last attempt of keepRedirect failed.
func (c *Controller) redirectError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.redirectErr
}
