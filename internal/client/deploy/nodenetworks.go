package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file looks on the nodes for the external networks that the cluster lacks; see package nodenetwork.

// readNodeNetworks changes the specs, so it precedes all steps that depend on where a service may run.
func (d *deployment) readNodeNetworks(ctx context.Context) error {
	q := api.SourcesRequest{Networks: true, Constraints: make(map[string][]string)}
	for _, spec := range d.declared {
		if slices.ContainsFunc(spec.TaskTemplate.Networks, d.isNodeNetwork) {
			q.Constraints[spec.Name] = cmp.Or(spec.TaskTemplate.Placement, &swarm.Placement{}).Constraints
			for _, s := range []swarm.Service{{Spec: spec}, d.deployed[spec.Name]} {
				q.Volumes = append(q.Volumes, volumeplace.Names(volumeplace.Sample(&cluster.Service{Service: s}, 1), nil)...)
			}
		}
	}
	if len(q.Constraints) == 0 {
		return nil
	}
	response, err := daemonclient.BindSources(ctx, d.env.Client(), q)
	if err != nil {
		return fmt.Errorf("cannot ask the nodes for the external networks: %w", advice.FailedRead(err))
	}
	d.networkNodes = response.Nodes
	for i, spec := range d.declared {
		if m := d.membership(spec); len(m.Networks) > 0 {
			d.joinNodeNetworks(&d.specs.Services[i], m)
		}
	}
	return nil
}

func (d *deployment) joinNodeNetworks(spec *swarm.ServiceSpec, m nodenetwork.Membership) {
	node, _, err := d.networkNode(spec.Name, m)
	if err != nil {
		return // the plan has the refusal
	}
	task := &spec.TaskTemplate
	task.Networks = slices.DeleteFunc(task.Networks, d.isNodeNetwork)
	spec.Labels[nodenetwork.LabelPeers] = strings.Join(d.namesOn(task.Networks), " ")
	if node.Networks == nil { // as for a deploy key, which may add services, but not change this one
		spec.Labels[nodenetwork.LabelPeers] = d.deployed[spec.Name].Spec.Labels[nodenetwork.LabelPeers]
	}
	task.ContainerSpec.Labels[cluster.LabelNodeNetworks] = m.Label()
	task.Placement.Constraints = append(slices.Clip(task.Placement.Constraints), nodenetwork.Pin(node.ID))
}

// isNodeNetwork reports whether an attachment is to an external network that the cluster does not have.
func (f *facts) isNodeNetwork(a swarm.NetworkAttachmentConfig) bool {
	isOwn := slices.ContainsFunc(f.specs.Networks, func(n network.CreateRequest) bool { return n.Name == a.Target })
	stored, exists := f.objects[objectName{"network", a.Target}]
	listed, _ := f.network(a.Target)
	isStoredInCluster := exists && !stored.isLocal
	isOfCluster := isOwn || isStoredInCluster || listed.Scope == "swarm"
	return !isOfCluster && container.NetworkMode(a.Target).IsUserDefined()
}

// membership returns the label for a declared service. It has no networks if the service needs no label.
func (f *facts) membership(spec swarm.ServiceSpec) (m nodenetwork.Membership) {
	key := f.key(spec.Name)
	m.Project, m.Service, m.Expose = f.name, key, compose.ExposedPorts(f.stack, key)
	m.Addresses = make(map[string]*network.EndpointIPAMConfig)
	for _, a := range spec.TaskTemplate.Networks {
		if f.isNodeNetwork(a) {
			a = compose.OnNodeNetwork(f.stack, key, a)
			m.Networks = append(m.Networks, a)
			if fixed := compose.FixedAddresses(f.stack, key, a.Target); fixed != nil {
				m.Addresses[a.Target] = fixed
			}
		}
	}
	return m
}

// namesOn returns the names that the stack's services have on some networks.
func (f *facts) namesOn(networks []swarm.NetworkAttachmentConfig) (names []string) {
	for _, peer := range f.declared {
		for _, a := range peer.TaskTemplate.Networks {
			if slices.ContainsFunc(networks, func(n swarm.NetworkAttachmentConfig) bool { return n.Target == a.Target }) {
				names = append(names, compose.OnNodeNetwork(f.stack, f.key(peer.Name), a).Aliases...)
			}
		}
	}
	return names
}

// networkNode returns the node whose networks a service joins. An error continues a sentence about m.Networks[at].
func (f *facts) networkNode(service string, m nodenetwork.Membership) (node api.NodeSources, at int, err error) {
	old := new(f.deployed[service].Spec.TaskTemplate)
	joined := nodenetwork.Of(old).Names()
	keepsAny := slices.ContainsFunc(m.Names(), func(name string) bool { return slices.Contains(joined, name) })
	nodes := nodesWhere(f.networkNodes, func(n api.NodeSources) bool { return slices.Contains(n.Services, service) })
	// A bridge of the same name on another node is another network, so it is no reason to move.
	home := nodesWhere(nodes, func(n api.NodeSources) bool { return keepsAny && n.ID == nodenetwork.NodeOf(old) })
	if len(home) > 0 {
		nodes = home
	}
	for i, name := range m.Names() {
		nodes = nodesWhere(nodes, func(n api.NodeSources) bool {
			isJoined := len(home) > 0 && slices.Contains(joined, name)
			isPresumedPresent := isJoined && n.Networks == nil // the node has not listed its networks
			return n.Networks[name] == network.NetworkBridge || isPresumedPresent
		})
		switch {
		case len(nodes) > 0:
		case len(home) > 0 && home[0].Networks != nil && home[0].Networks[name] == "":
			return node, i, fmt.Errorf("does not exist on %s, where %s runs; run 'docker network create %s' there",
				home[0].Name, service, name)
		default:
			return node, i, f.whyNoNode(service, name)
		}
	}
	if len(nodes) > 1 {
		return node, 0, fmt.Errorf("is a separate bridge on each of %s; choose the node of %s, for example with:\n"+
			"    deploy: {placement: {constraints: [node.hostname==%s]}}", nodeNames(nodes), service, f.likelyNode(nodes))
	}
	return nodes[0], 0, nil
}

// likelyNode names the node with the Compose project or else the data, or returns a placeholder.
func (f *facts) likelyNode(nodes []api.NodeSources) string {
	if projects := f.underCompose.Projects; len(projects) == 1 {
		return projects[0].Node
	}
	if nodes = nodesWhere(nodes, func(n api.NodeSources) bool { return len(n.Volumes) > 0 }); len(nodes) == 1 {
		return nodes[0].Name
	}
	return "NODE"
}

// whyNoNode explains why no node can give a service the network with that name.
func (f *facts) whyNoNode(service, name string) error {
	bridged := nodesWhere(f.networkNodes, func(n api.NodeSources) bool {
		return n.Networks[name] == network.NetworkBridge
	})
	others := nodesWhere(f.networkNodes, func(n api.NodeSources) bool { return n.Networks[name] != "" })
	unasked := nodesWhere(f.networkNodes, func(n api.NodeSources) bool { return n.Networks == nil })
	text := fmt.Sprintf("does not exist; create it with 'miniswarm network create' for all nodes, "+
		"or run 'docker network create %s' on one", name)
	switch {
	case len(bridged) > 0:
		return fmt.Errorf("is a bridge on %s, where the constraints or other networks of %s do not let it run; "+
			"change them, or use an overlay network", nodeNames(bridged), service)
	case len(others) > 0:
		return fmt.Errorf("has the driver %s on %s, but services can join only bridge and overlay networks; "+
			"use published ports or network_mode: host", others[0].Networks[name], others[0].Name)
	case len(unasked) == len(f.networkNodes):
		return errors.New("does not exist; create it with 'miniswarm network create' (deploy keys cannot use " +
			"a node's own bridge)")
	case len(unasked) > 0:
		text += " (not checked, because unreachable: " + nodeNames(unasked) + ")"
	}
	return errors.New(text)
}

// checkNodeNetworks refuses the services that have no node, and names the node of those that get one.
func (p *planner) checkNodeNetworks() {
	refused := make(map[string]bool)
	for _, spec := range p.declared {
		m := p.membership(spec)
		if len(m.Networks) == 0 {
			continue
		}
		node, at, err := p.networkNode(spec.Name, m)
		if err == nil {
			if node.ID != nodenetwork.NodeOf(new(p.deployed[spec.Name].Spec.TaskTemplate)) {
				p.plan.outcomes = append(p.plan.outcomes,
					fmt.Sprintf("%s: joins the %s of %s, and runs only there", spec.Name, m, node.Name))
			}
			continue
		}
		name := m.Networks[at].Target
		key := compose.NetworkKey(p.stack, name)
		err = fmt.Errorf("%s: networks.%s: the external network %s %w", p.stack.Position("networks", key), key, name, err)
		if !refused[err.Error()] {
			refused[err.Error()] = true
			p.refuse(err)
		}
	}
}

func nodesWhere(nodes []api.NodeSources, keep func(api.NodeSources) bool) []api.NodeSources {
	return slices.DeleteFunc(slices.Clone(nodes), func(n api.NodeSources) bool { return !keep(n) })
}

func nodeNames(nodes []api.NodeSources) string {
	var names []string
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return strings.Join(names, ", ")
}
