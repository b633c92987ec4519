// Package nodenetwork describes services that join a node network: a bridge that a user or Docker Compose has created
// in one node's Docker Engine.
//
// The cluster has no object for such a network. "stack deploy" asks the nodes for it, and replaces the service's
// attachment with a container label, which the agent reads, and a pin. The pin is an ordinary placement constraint, so
// everything that places tasks or data obeys it. Deploy keys cannot set the label, because its prefix is reserved.
package nodenetwork

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Membership is the value of [cluster.LabelNodeNetworks].
type Membership struct {
	// Networks have their names in the engine as targets.
	Networks []swarm.NetworkAttachmentConfig
	// Project and Service are Compose's names.
	Project, Service string
	// Expose has the TCP ports of that Compose key.
	Expose []int `json:",omitempty"`
	// Addresses has the fixed addresses, by network.
	Addresses map[string]*network.EndpointIPAMConfig `json:",omitempty"`
}

// LabelPeers has the names of the stack's services, separated by spaces. Other projects on the bridge must not hide
// them, even before those services exist. It is a service label, so that a change replaces no task.
const LabelPeers = "io.miniswarm.peers"

// Parse reads the label of a container, which may be nil or have none.
func Parse(c *swarm.ContainerSpec) (m Membership, err error) {
	if !cluster.HasNodeNetworks(c) {
		return m, nil
	}
	if json.Unmarshal([]byte(c.Labels[cluster.LabelNodeNetworks]), &m) != nil || len(m.Networks) == 0 {
		return Membership{}, fmt.Errorf("label %s is invalid; remove it, and declare the network as external in a "+
			"Compose file", cluster.LabelNodeNetworks)
	}
	return m, nil
}

// Of is [Parse] for a spec that the leader has accepted.
func Of(task *swarm.TaskSpec) Membership {
	m, _ := Parse(task.ContainerSpec)
	return m
}

// Label is the reverse of [Parse].
func (m Membership) Label() string {
	text, _ := json.Marshal(m) // it has only strings and integers
	return string(text)
}

// Names returns the names of the networks.
func (m Membership) Names() (names []string) {
	for _, n := range m.Networks {
		names = append(names, n.Target)
	}
	return names
}

// String names the networks in a message.
func (m Membership) String() string {
	if len(m.Networks) == 1 {
		return "bridge network " + m.Networks[0].Target
	}
	return "bridge networks " + strings.Join(m.Names(), ", ")
}

// pinPrefix has spaces, unlike the constraint that keeps a service with a directory: that one outlasts the network.
const pinPrefix = "node.id == "

// Pin returns the constraint that keeps a service on the node of its networks.
func Pin(nodeID string) string { return pinPrefix + nodeID }

// IsPin reports whether one of a task's constraints is its pin.
func IsPin(task *swarm.TaskSpec, constraint string) bool {
	return cluster.HasNodeNetworks(task.ContainerSpec) && strings.HasPrefix(constraint, pinPrefix)
}

// WithoutPin returns a task's other constraints. Only they may send it away from its data.
func WithoutPin(task *swarm.TaskSpec) []string {
	all := cmp.Or(task.Placement, &swarm.Placement{}).Constraints
	if i := slices.Index(all, Pin(NodeOf(task))); i >= 0 { // the user may have written the same one
		return slices.Concat(all[:i], all[i+1:])
	}
	return all
}

// NodeOf returns the id of the node in a task's pin, or "".
func NodeOf(task *swarm.TaskSpec) string {
	if task.Placement == nil {
		return ""
	}
	for _, constraint := range task.Placement.Constraints {
		if IsPin(task, constraint) {
			return strings.TrimPrefix(constraint, pinPrefix)
		}
	}
	return ""
}

// MovePin points a task's pin at another node, and reports whether it has one. It changes nothing that specs share.
func MovePin(task *swarm.TaskSpec, nodeID string) bool {
	if NodeOf(task) == "" {
		return false
	}
	p := *task.Placement
	p.Constraints = slices.Clone(p.Constraints)
	p.Constraints[slices.Index(p.Constraints, Pin(NodeOf(task)))] = Pin(nodeID)
	task.Placement = &p
	return true
}

// HowToFree says how a service comes to run on other nodes.
const HowToFree = "to let it move, replace the bridge with an overlay network in its Compose file, and deploy again"

// Stranded has a warning for each service that cannot run without a node, because of that node's networks.
func Stranded(snap *cluster.Snapshot, nodeID, nodeName string) (warnings []string) {
	for s := range snap.Services() {
		r := s.Spec.Mode.Replicated
		isStopped := r != nil && r.Replicas != nil && *r.Replicas == 0
		if task := &s.Spec.TaskTemplate; NodeOf(task) == nodeID && !isStopped {
			warnings = append(warnings, fmt.Sprintf("%s cannot run: it needs the %s of %s; %s",
				s.Spec.Name, Of(task), nodeName, HowToFree))
		}
	}
	slices.Sort(warnings)
	return warnings
}
