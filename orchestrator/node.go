package orchestrator

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// node is what the planner keeps about one node between passes.
type node struct {
	id string
	// num is the node's slot number in global services and jobs. Another node gets the number only after this entry is
	// dropped.
	num int
	// obj is the node as stored. It is nil if the node was removed, or if only its tasks have been observed.
	obj *cluster.Node
	// tasks is the number of stored tasks that are assigned to the node.
	tasks int
	// uses counts for each network the tasks on the node that have an address there.
	uses map[string]int
}

// lost reports whether the node is down or removed. Its tasks must run elsewhere, and nobody can stop them there. Tasks
// of a node in state unknown or disconnected stay (swarm-semantics.md, 4.3).
func (n *node) lost() bool {
	return n == nil || n.obj == nil || n.obj.Status.State == swarm.NodeStateDown
}

// keepsTasks reports whether tasks may stay on the node: it is neither lost nor drained.
func (n *node) keepsTasks() bool {
	return !n.lost() && n.obj.Spec.Availability != swarm.NodeAvailabilityDrain
}

// restarting reports whether the node is down, but is expected to take its tasks back soon.
func (n *node) restarting() bool {
	if n == nil || n.obj == nil {
		return false
	}
	return n.lost() && n.obj.Restarting() && n.obj.Spec.Availability != swarm.NodeAvailabilityDrain
}

func (n *node) paused() bool { return n.obj.Spec.Availability == swarm.NodeAvailabilityPause }

// refusesNewTasks reports whether a node can start no task: it is lost or paused, or its engine is gone.
func (n *node) refusesNewTasks() bool { return n.lost() || n.paused() || n.obj.EngineGone() }

// nodeIndex has the nodes by id, and by the number that is their slot in global services.
type nodeIndex struct {
	nodes map[string]*node
	// Number 0 is not used, freeNumbers can be used again.
	byNumber    []*node
	freeNumbers []int
}

// node returns the entry of a node id and creates it if needed.
func (ix *nodeIndex) node(id string) *node {
	n := ix.nodes[id]
	if n == nil {
		n = &node{id: id, uses: make(map[string]int)}
		if k := len(ix.freeNumbers); k > 0 {
			n.num, ix.freeNumbers = ix.freeNumbers[k-1], ix.freeNumbers[:k-1]
			ix.byNumber[n.num] = n
		} else {
			n.num = len(ix.byNumber)
			ix.byNumber = append(ix.byNumber, n)
		}
		ix.nodes[id] = n
	}
	return n
}

// dropEntry removes the entry of a node and frees its number.
func (ix *nodeIndex) dropEntry(n *node) {
	delete(ix.nodes, n.id)
	ix.byNumber[n.num] = nil
	ix.freeNumbers = append(ix.freeNumbers, n.num)
}

// slotOf returns the number of the task's slot.
func (ix *nodeIndex) slotOf(s *service, t *cluster.Task) int {
	if s.mode.perNode() {
		return ix.node(t.NodeID).num
	}
	return t.Slot
}

// sortSlots orders slots by number. Those of a global service are ordered by node id, because the numbers of nodes
// depend on chance.
func (ix *nodeIndex) sortSlots(s *service, nums []int) {
	if !s.mode.perNode() {
		slices.Sort(nums)
		return
	}
	slices.SortFunc(nums, func(a, b int) int { return cmp.Compare(ix.byNumber[a].id, ix.byNumber[b].id) })
}

// mayBeRunning reports whether the task may still have a container that its replacement must wait for.
func (ix *nodeIndex) mayBeRunning(t *cluster.Task) bool {
	n := ix.nodes[t.NodeID]
	if !t.Live() || n == nil || n.obj == nil {
		return false
	}
	runsWithoutDaemon := t.Wanted() && n.obj.DaemonStopped()
	return !n.lost() || runsWithoutDaemon
}

// isStoppingOn reports whether t was told to stop, but may still have a container on n. t may be nil.
func isStoppingOn(t *cluster.Task, n *node) bool {
	if t == nil || t.NodeID != n.id {
		return false
	}
	return t.Live() && !t.Wanted()
}
