package docker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-connections/nat"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
)

// This file connects a container to its node's own bridges (see package nodenetwork), where it has to look like the
// one that Compose would create.

// ErrNoBridge matches errors that mean that the node lacks a bridge of the task, as after a recovery. Repeat the step.
var ErrNoBridge = errors.New("no bridge network")

// NodeNetworks returns, by name, the drivers of the networks that users have created in the engine.
func NodeNetworks(ctx context.Context, e engineclient.Engine) (map[string]string, error) {
	list, err := e.Networks(ctx, "", "")
	if err != nil {
		return nil, fmt.Errorf("list Docker Engine's networks: %w", err)
	}
	drivers := make(map[string]string)
	for _, n := range list {
		if n.Labels[engineclient.LabelNetworkID] == "" && n.Name != network.NetworkBridge {
			drivers[n.Name] = n.Driver
		}
	}
	return drivers, nil
}

// checkNodeNetworks does not create a missing network, because its subnet and options are unknown.
func (l *launch) checkNodeNetworks(ctx context.Context) error {
	m, err := nodenetwork.Parse(l.task.Spec.ContainerSpec)
	if err != nil || len(m.Networks) == 0 {
		return err
	}
	drivers, err := NodeNetworks(ctx, l.rt.Engine)
	if err != nil {
		return err
	}
	for _, name := range m.Names() {
		if drivers[name] != network.NetworkBridge {
			return fmt.Errorf("%s has %w %s; run 'docker network create %[3]s' there, with its former options such as "+
				"--subnet, or deploy the stack again if an overlay network has replaced it",
				l.node.Description.Hostname, ErrNoBridge, name)
		}
	}
	return nil
}

// joinNodeNetworks appends the connections to node networks. For each, it returns an attachment to a local network.
func joinNodeNetworks(c *engineclient.Container, t *cluster.Task) (attachments []swarm.NetworkAttachment) {
	m := nodenetwork.Of(&t.Spec)
	if len(m.Networks) == 0 {
		return nil
	}
	local := swarm.NetworkSpec{Scope: "swarm", DriverConfiguration: &swarm.Driver{Name: network.NetworkBridge}}
	for _, n := range m.Networks {
		endpoint := network.EndpointSettings{DriverOpts: n.DriverOpts}
		if t.OneOff == nil {
			containerName := fmt.Sprintf("%s-%s-%d", m.Project, m.Service, max(t.Slot, 1))
			endpoint.Aliases = append(n.Aliases, containerName, t.ServiceAnnotations.Name)
			endpoint.IPAMConfig = m.Addresses[n.Target]
		}
		c.Networks = append(c.Networks, engineclient.Connection{Network: n.Target, Endpoint: endpoint})
		attachments = append(attachments, swarm.NetworkAttachment{Network: swarm.Network{Spec: local}})
	}
	labelForProxies(c.Config.Labels, t, m)
	exposeForProxies(c, t, m)
	return attachments
}

// labelForProxies adds what Traefik's Docker provider needs to treat the container as it did Compose's.
func labelForProxies(labels map[string]string, t *cluster.Task, m nodenetwork.Membership) {
	if t.OneOff != nil {
		labels["traefik.enable"] = "false" // it would get a share of the service's requests
		return
	}
	// Without these, each container is a service of its own, and Traefik drops a router that two of them define.
	// Compose itself ignores containers that lack its other labels.
	labels["com.docker.compose.project"], labels["com.docker.compose.service"] = m.Project, m.Service

	const networkLabel = "traefik.docker.network"
	isChoice := func(label string) bool { return strings.EqualFold(label, networkLabel) }
	hasOneNetwork := len(m.Networks)+len(t.Spec.Networks) == 1
	if hasOneNetwork && !slices.ContainsFunc(slices.Collect(maps.Keys(labels)), isChoice) {
		labels[networkLabel] = m.Networks[0].Target // Traefik might pick the ingress network
	}
}

// exposeForProxies exposes the ports that Compose would, because proxies choose among them.
func exposeForProxies(c *engineclient.Container, t *cluster.Task, m nodenetwork.Membership) {
	needsOnlyPort := func(d cluster.Domain) bool { return d.Port == 0 }
	if slices.ContainsFunc(domain.InLabels(t.ServiceAnnotations.Labels), needsOnlyPort) {
		return
	}
	c.Config.ExposedPorts = nat.PortSet{}
	for _, p := range endpointPorts(t) {
		c.Config.ExposedPorts[containerPort(p)] = struct{}{}
	}
	for _, port := range m.Expose {
		c.Config.ExposedPorts[nat.Port(fmt.Sprintf("%d/tcp", port))] = struct{}{}
	}
}
