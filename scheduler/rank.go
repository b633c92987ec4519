package scheduler

import "cmp"

// This file defines which of two nodes is better for a task. To sort all nodes by compareFully would be correct, but
// slow in a large cluster; lazyrank.go yields the same order on demand.

// candidate has the values that rank a node. They change while the group is placed.
type candidate struct {
	node *node
	// failures are the recent failures, 0 below failureLimit. service counts the active tasks of this service on the
	// node, total all active tasks.
	failures, service, total int32
	// capacity is how many further tasks the node takes; limitedBy is the filter that excludes it after that.
	capacity  int32
	limitedBy Filter
	// pack is set if reserved ranks the node instead of its tasks. reserved is its share before the group was placed.
	pack     bool
	reserved int32
	// placed is how many tasks of the group the node got.
	placed int32
	// leftFull is set if fill has moved on to the next node only because this one was full.
	leftFull bool
}

// compare ranks two nodes: it is negative if c is better, and 0 where Swarm leaves the order to chance.
func (c *candidate) compare(o *candidate) int {
	// A node on which tasks keep failing has few tasks, and would attract every restart.
	if c.failures != o.failures {
		return cmp.Compare(c.failures, o.failures)
	}
	if c.pack {
		return cmp.Compare(o.reserved, c.reserved)
	}
	// The loss of a node should take few replicas of any one service.
	if c.service != o.service {
		return cmp.Compare(c.service, o.service)
	}
	return cmp.Compare(c.total, o.total)
}

// compareFully ranks two nodes; the lower id wins a tie.
func (c *candidate) compareFully(o *candidate) int {
	if r := c.compare(o); r != 0 {
		return r
	}
	return cmp.Compare(c.node.id, o.node.id)
}

// outranks reports whether c is better than the best candidate so far, which is nil if there is none yet.
func (c *candidate) outranks(best *candidate) bool { return best == nil || c.compareFully(best) < 0 }
