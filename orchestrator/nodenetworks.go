package orchestrator

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/scheduler"
)

// attachmentsOf returns the node's attachments as this pass changes them, nil for a removed node. A node is always
// attached to ingress, and to every other network while a task on the node has an address there (swarm-semantics.md,
// 5.5). The node's address in a network is that of the bridge, which is the gateway of its containers.
func (x *pass) attachmentsOf(n *node) map[string]string {
	have, ok := x.attachments[n]
	if !ok {
		if n.obj == nil {
			return nil
		}
		have = maps.Clone(n.obj.Attachments)
		if have == nil {
			have = make(map[string]string)
		}
		x.attachments[n] = have
		if ingress := x.networks[x.ingress]; ingress != nil && !ingress.local && !x.attachNode(n, ingress) {
			x.noteMissingIngressAddr(n, ingress)
		}
	}
	return have
}

// attachNode attaches the node to a network. It returns false if the network has no free address.
func (x *pass) attachNode(n *node, net *network) bool {
	have := x.attachmentsOf(n)
	if addr := have[net.obj.ID]; addr != "" {
		if _, _, ours := net.find(addr); ours {
			return true
		}
	}
	for _, pool := range net.pools {
		if addr, at, ok := pool.AllocateForNode(); ok {
			x.booked = append(x.booked, booking{pool, at})
			have[net.obj.ID] = addr
			return true
		}
	}
	return false
}

// noteMissingIngressAddr remembers that a node has no address on ingress, so that it gets one when an address becomes
// free.
func (x *pass) noteMissingIngressAddr(n *node, net *network) {
	if _, known := x.nodesWithoutIngressAddr[n]; known {
		return
	}
	x.nodesWithoutIngressAddr[n] = struct{}{}
	reason := fmt.Sprintf("node %s waits for an address of its own: network %s"+fullNetwork,
		hostname(n), net.obj.Spec.Name)
	x.record(Decision{Kind: Allocation, Reason: reason})
}

// writeAttachments writes the attachments that have changed and drops those that no task needs any more.
func (x *pass) writeAttachments() {
	if len(x.attachments) == 0 {
		return
	}
	nodes := slices.SortedFunc(maps.Keys(x.attachments), func(a, b *node) int { return cmp.Compare(a.id, b.id) })
	needed := x.neededAttachments()
	for _, n := range nodes {
		have, uncommitted := x.attachments[n], false
		maps.DeleteFunc(have, func(id, _ string) bool {
			used := id == x.ingress || n.uses[id] > 0
			planned := !used && needed[nodeNetwork{n.id, id}]
			uncommitted = uncommitted || planned
			return x.networks[id] == nil || !used && !planned
		})
		if have[x.ingress] != "" {
			delete(x.nodesWithoutIngressAddr, n)
		}
		changed := !maps.Equal(have, n.obj.Attachments)
		if changed {
			x.nodeChanges = append(x.nodeChanges, cluster.PatchNode(n.id, cluster.NodePatch{Attachments: have}))
		}
		if changed || uncommitted {
			x.changedNodes[n.id] |= nodeAttachments // check again until the changes and the tasks are committed
		}
	}
}

// nodeNetwork names one network on one node.
type nodeNetwork struct{ node, network string }

// neededAttachments returns the attachments that tasks need which this pass creates or schedules.
func (x *pass) neededAttachments() map[nodeNetwork]bool {
	needed := make(map[nodeNetwork]bool)
	add := func(t *cluster.Task) {
		for _, a := range t.NetworksAttachments {
			if len(a.Addresses) > 0 {
				needed[nodeNetwork{t.NodeID, a.Network.ID}] = true
			}
		}
	}
	for _, t := range x.created {
		if t.Status.State == swarm.TaskStateAssigned {
			add(t)
		}
	}
	for _, p := range x.patched {
		if p.diff.NetworksAttachments != nil {
			add(p.task)
		}
	}
	return needed
}

// assignAttachments gives addresses to attachment tasks. Such a task stands for a container that a user attached to a
// network, and has its node from the start (swarm-semantics.md, 5.6).
func (x *pass) assignAttachments() {
	x.retried = x.retried || len(x.attachmentTasks) > 0
	for _, id := range slices.Sorted(maps.Keys(x.attachmentTasks)) {
		t := x.task(id)
		n := x.nodes[t.NodeID]
		if attachmentEnded(t) || n == nil || n.obj == nil { // the node may have been removed when the task was created
			x.remove(t)
			continue
		}
		err := ""
		var nets []*network
		for _, a := range t.Spec.Networks {
			if net := x.findNetwork(a.Target); net != nil {
				nets = append(nets, net)
			} else {
				err = "network " + a.Target + " not found: it was removed; attach the container to another network"
			}
		}
		if err == "" {
			err = x.assign(t, scheduler.Placement{NodeID: n.id}, nets, messagePreassigned)
		}
		if err != "" {
			if t.Status.Err != err {
				x.setStatus(t, t.Status.State, t.Status.Message, err)
				x.record(Decision{Kind: Wait, Tasks: []string{id}, Reason: err})
			}
			continue
		}
		reason := fmt.Sprintf("this task stands for a container on node %s that joined an overlay network",
			hostname(n))
		x.record(Decision{Kind: Place, Tasks: []string{id}, Reason: reason})
	}
}

// requestedAddr returns the address that the user chose for a container on the i-th network of its attachment, "" for
// any.
func requestedAddr(t *cluster.Task, i int) string {
	if !t.Attachment() {
		return ""
	}
	return t.Spec.Networks[i].DriverOpts[cluster.OptionAddress]
}
