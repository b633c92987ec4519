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

// An attachment is a node's own IP address on an overlay network. This file allocates and frees them.

// attacher attaches nodes to the networks that their tasks need, and detaches them from others.
type attacher struct {
	tx        *draft
	allocator *allocator
	// attachments has the nodes whose attachments the pass has looked at, as they will be: network id to address.
	attachments map[*node]map[string]string
}

// attachmentsOf returns the node's attachments as this pass changes them, nil for a removed node. A node is always
// attached to ingress, and to every other network while a task on the node has an address there (swarm-semantics.md,
// 5.5). The node's address in a network is that of the bridge, which is the gateway of its containers.
func (na *attacher) attachmentsOf(n *node) map[string]string {
	have, ok := na.attachments[n]
	if !ok {
		if n.obj == nil {
			return nil
		}
		have = maps.Clone(n.obj.Attachments)
		if have == nil {
			have = make(map[string]string)
		}
		na.attachments[n] = have
		ingress := na.allocator.networks[na.allocator.ingress]
		if ingress != nil && !ingress.local && !na.attachNode(n, ingress) {
			na.noteMissingIngressAddr(n, ingress)
		}
	}
	return have
}

// attachNode attaches the node to a network. It returns false if the network has no free address.
func (na *attacher) attachNode(n *node, net *network) bool {
	have := na.attachmentsOf(n)
	if addr := have[net.obj.ID]; addr != "" {
		if _, _, ours := net.find(addr); ours {
			return true
		}
	}
	for _, pool := range net.pools {
		if addr, at, ok := pool.AllocateForNode(); ok {
			na.tx.booked = append(na.tx.booked, booking{pool, at})
			have[net.obj.ID] = addr
			return true
		}
	}
	return false
}

// noteMissingIngressAddr remembers that a node has no address on ingress, so that it gets one when an address becomes
// free.
func (na *attacher) noteMissingIngressAddr(n *node, net *network) {
	if _, known := na.allocator.nodesWithoutIngressAddr[n]; known {
		return
	}
	na.allocator.nodesWithoutIngressAddr[n] = struct{}{}
	reason := fmt.Sprintf("node %s waits for an address of its own: network %s"+fullNetwork,
		hostname(n), net.obj.Spec.Name)
	na.tx.record(Decision{Kind: Allocation, Reason: reason})
}

// writeAttachments writes the attachments that have changed and drops those that no task needs any more.
func (na *attacher) writeAttachments(changedNodes map[string]nodeEvent) {
	if len(na.attachments) == 0 {
		return
	}
	nodes := slices.SortedFunc(maps.Keys(na.attachments), func(a, b *node) int { return cmp.Compare(a.id, b.id) })
	needed := neededAttachments(na.tx)
	for _, n := range nodes {
		have, uncommitted := na.attachments[n], false
		maps.DeleteFunc(have, func(id, _ string) bool {
			used := id == na.allocator.ingress || n.uses[id] > 0
			planned := !used && needed[nodeNetwork{n.id, id}]
			uncommitted = uncommitted || planned
			if na.allocator.networks[id] == nil {
				return true // the network was removed
			}
			return !used && !planned
		})
		if have[na.allocator.ingress] != "" {
			delete(na.allocator.nodesWithoutIngressAddr, n)
		}
		changed := !maps.Equal(have, n.obj.Attachments)
		if changed {
			na.tx.nodeChanges = append(na.tx.nodeChanges, cluster.PatchNode(n.id, cluster.NodePatch{Attachments: have}))
		}
		if changed || uncommitted {
			changedNodes[n.id] |= nodeAttachments // check again until the changes and the tasks are committed
		}
	}
}

// nodeNetwork names one network on one node.
type nodeNetwork struct{ node, network string }

// neededAttachments returns the attachments that tasks need which this pass creates or schedules.
func neededAttachments(tx *draft) map[nodeNetwork]bool {
	needed := make(map[nodeNetwork]bool)
	add := func(t *cluster.Task) {
		for _, a := range t.NetworksAttachments {
			if len(a.Addresses) > 0 {
				needed[nodeNetwork{t.NodeID, a.Network.ID}] = true
			}
		}
	}
	for _, t := range tx.created {
		if t.Status.State == swarm.TaskStateAssigned {
			add(t)
		}
	}
	for _, p := range tx.patched {
		if p.diff.NetworksAttachments != nil {
			add(p.task)
		}
	}
	return needed
}

// assignAttachments gives addresses to attachment tasks. Such a task stands for a container that a user attached to a
// network, and has its node from the start (swarm-semantics.md, 5.6).
func (pc *placer) assignAttachments(ids []string) {
	for _, id := range ids {
		t := pc.tx.task(id)
		n := pc.tx.nodes[t.NodeID]
		if attachmentEnded(t) || n == nil || n.obj == nil { // the node may have been removed when the task was created
			pc.tx.remove(t)
			continue
		}
		err := ""
		var nets []*network
		for _, a := range t.Spec.Networks {
			if net := pc.allocator.findNetwork(pc.tx.snap, a.Target); net != nil {
				nets = append(nets, net)
			} else {
				err = "network " + a.Target + " not found: it was removed; attach the container to another network"
			}
		}
		if err == "" {
			err = pc.assign(nil, t, scheduler.Placement{NodeID: n.id}, nets, messagePreassigned)
		}
		if err != "" {
			if t.Status.Err != err {
				pc.tx.setStatus(t, t.Status.State, t.Status.Message, err)
				pc.tx.record(Decision{Kind: Wait, Tasks: []string{id}, Reason: err})
			}
			continue
		}
		reason := fmt.Sprintf("this task stands for a container on node %s that joined an overlay network",
			hostname(n))
		pc.tx.record(Decision{Kind: Place, Tasks: []string{id}, Reason: reason})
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
