package specs

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/base/openfiles"
)

// CheckLimits refuses a spec with which all services together would have more tasks, published ports or networks than
// the cluster can hold. current is the service that is updated, or nil.
func CheckLimits(snap *cluster.Snapshot, spec swarm.ServiceSpec, current *cluster.Service) error {
	if err := CheckTaskLimit(snap, spec, current); err != nil {
		return err
	}
	return checkOpenFiles(snap, &spec, current)
}

// checkOpenFiles refuses ports and networks for which a node lacks file descriptors. Every node opens every published
// port, and may get tasks on every network. A change that adds none passes, so that a cluster over its limit can go on.
func checkOpenFiles(snap *cluster.Snapshot, spec *swarm.ServiceSpec, current *cluster.Service) error {
	if meshPorts(spec) == 0 && len(spec.TaskTemplate.Networks) == 0 {
		return nil
	}
	node, limit := lowestFileLimit(snap)
	if node == nil {
		return nil
	}
	before, after := socketUse{networks: map[string]bool{}}, socketUse{networks: map[string]bool{}}
	after.add(spec)
	for svc := range snap.Services() {
		if current == nil || svc.ID != current.ID {
			before.add(&svc.Spec)
			after.add(&svc.Spec)
		}
	}
	if current != nil {
		before.add(&current.Spec)
	}
	const excess = "with service %s, all services together would have %d, " +
		"and node %s can hold %d with its limit of %d open files; use fewer, or " + openfiles.Hint
	switch {
	case after.ports > max(before.ports, limit.Ports()):
		return httpapi.FailedPreconditionf("too many published ports: "+excess,
			spec.Name, after.ports, node.Name(), limit.Ports(), limit)
	case len(after.networks) > max(len(before.networks), limit.Networks()):
		return httpapi.FailedPreconditionf("too many networks: "+excess,
			spec.Name, len(after.networks), node.Name(), limit.Networks(), limit)
	}
	return nil
}

// socketUse counts what services make a daemon keep sockets for.
type socketUse struct {
	ports    int
	networks map[string]bool
}

func (u *socketUse) add(spec *swarm.ServiceSpec) {
	u.ports += meshPorts(spec)
	for _, n := range spec.TaskTemplate.Networks {
		u.networks[n.Target] = true
	}
}

// meshPorts counts the ports in ingress mode. The engine holds those in host mode.
func meshPorts(spec *swarm.ServiceSpec) (count int) {
	if spec.EndpointSpec == nil {
		return 0
	}
	for _, p := range spec.EndpointSpec.Ports {
		if onMesh(p) {
			count++
		}
	}
	return count
}

// lowestFileLimit returns the node with the lowest limit among those that are not down, or nil if none reports one.
func lowestFileLimit(snap *cluster.Snapshot) (node *cluster.Node, lowest openfiles.Limit) {
	for n := range snap.Nodes() {
		limit := openfiles.Of(n.Description)
		if limit > 0 && n.Status.State != swarm.NodeStateDown && (node == nil || limit < lowest) {
			node, lowest = n, limit
		}
	}
	return node, lowest
}
