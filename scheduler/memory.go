package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// This file is the memory filter, which Swarm does not have. It keeps a further replica off a node whose memory it
// would exhaust. It counts like the filter for reservations, but with measured amounts (cluster.Memory): a task's need
// is what the service's replicas use, and a node's room is what its tasks leave.

// maxRoomsShown limits the nodes that the explanation of a pending task names.
const maxRoomsShown = 5

// memorySlack is half of what the estimates keep free on a node. Engine and daemon grow by about that much in use.
const memorySlack = 32 << 20

// SetMemory observes the measurements that the snapshot carries. The snapshot must have the observed tasks, and nothing
// may be booked. If the measurements have changed, its cost grows with the size of the cluster.
func (a *Accounts) SetMemory(snap *cluster.Snapshot) {
	if snap.Memory() == a.memory {
		return
	}
	a.memory = snap.Memory()
	clear(a.pending)
	for _, nd := range a.byID {
		nd.takenMem = 0
	}
	for t := range snap.Tasks() {
		if placed(t) {
			a.byID[t.NodeID].takenMem += a.memoryOf(t)
		}
	}
}

// Vacate says that a task stops on the node before the next one starts. Until undo is called, the node takes one task
// whatever its room is: a replica that takes the place of another is no further one.
func (a *Accounts) Vacate(nodeID string) (undo func()) {
	a.vacated = a.byID[nodeID]
	return func() { a.vacated = nil }
}

// IgnoreMemory turns the memory filter off until undo is called.
func (a *Accounts) IgnoreMemory() (undo func()) {
	a.ignoresMemory = true
	return func() { a.ignoresMemory = false }
}

// memoryOf returns what a placed task takes of its node's room.
func (a *Accounts) memoryOf(t *cluster.Task) int64 {
	if a.memory != nil {
		if used, measured := a.memory.Tasks[t.ID]; measured {
			return used
		}
	}
	return bookable(a.memory.Need(t))
}

// bookable returns what a task with that need takes of its node's room.
func bookable(need int64) int64 {
	if need == cluster.Unmeasured {
		return 0
	}
	return need
}

// room returns the memory that the node has for further replicas.
func (nd *node) room(m *cluster.Memory) int64 { return max(0, nd.balance(m)) }

// balance is room, but negative if the node is overfull.
func (nd *node) balance(m *cluster.Memory) int64 {
	all, measured := m.Nodes[nd.id]
	if !measured {
		all = cmp.Or(nd.mem, cluster.Unmeasured-1) // a node of unknown size excludes nothing
	}
	return all - nd.takenMem
}

func memoryCapacity(d *requirements, nd *node, _ int32) int64 {
	fitting := timesFitting(nd.room(d.memory), d.need)
	if nd == d.exempt {
		return max(fitting, 1)
	}
	return fitting
}

// isFirst reports whether the service has no active task, or has them only on one node that is being drained.
func (a *Accounts) isFirst(d *requirements) bool {
	if d.service == nil || d.service.nodes != 1 {
		return d.service == nil
	}
	isLeaving := false
	d.service.each(func(num, _ int32) {
		n := a.byNumber[num].obj
		isLeaving = n != nil && availability(n) == swarm.NodeAvailabilityDrain
	})
	return isLeaving
}

// HasRoom reports whether the measured memory of a node suffices for all tasks of the groups.
func (a *Accounts) HasRoom(groups []Group, nodeID string) bool {
	var need int64
	for _, g := range groups {
		need += int64(g.N) * bookable(a.memory.Need(g.Task))
	}
	nd := a.byID[nodeID]
	return need == 0 || nd != nil && need <= nd.room(a.memory)
}

// NearlyFits reports whether a node lacks at most a little of the room that a task needs.
func (a *Accounts) NearlyFits(need int64, nodeID string) bool {
	nd := a.byID[nodeID]
	return nd != nil && need-memorySlack <= nd.balance(a.memory)
}

// lastResort returns the node with the most room if only memory keeps a task off all nodes, and nil otherwise.
func (a *Accounts) lastResort(d *requirements) (best *node) {
	for _, nd := range a.sorted() {
		switch d.firstFailed(nd) {
		case filterNone:
			return nil
		case FilterMemory: // the last filter, so the node has passed all others
			if best == nil || nd.room(d.memory) > best.room(d.memory) {
				best = nd
			}
		}
	}
	return best
}

func memoryDetail(d *requirements, nd *node, passed bool) string {
	switch room := nd.room(d.memory); {
	case passed && room < d.need:
		return "a service's first replica starts even without room"
	case d.need == cluster.Unmeasured:
		return statuscode.Unmeasured.Text()
	default:
		return fmt.Sprintf("needs about %s of memory, room for %s", mebibytes(d.need), mebibytes(room))
	}
}

// withMemory adds the need, and the room of those nodes that only memory excludes, to the explanation of a task.
func (d *requirements) withMemory(explanation string, nodes []*node) string {
	if d.need == 0 {
		return explanation
	}
	lacking := slices.DeleteFunc(slices.Clone(nodes), func(nd *node) bool { return d.firstFailed(nd) != FilterMemory })
	if len(lacking) == 0 {
		return explanation
	}
	if d.need == cluster.Unmeasured {
		return statuscode.Unmeasured.Text()
	}
	slices.SortStableFunc(lacking, func(x, y *node) int {
		return cmp.Or(cmp.Compare(y.room(d.memory), x.room(d.memory)), CompareNames(x.name(), y.name()))
	})
	rooms := make([]string, len(lacking))
	for i, nd := range lacking {
		rooms[i] = mebibytes(nd.room(d.memory)) + " on " + nd.name()
	}
	return fmt.Sprintf("%s; a replica needs about %s, and there is room for %s",
		explanation, mebibytes(d.need), humanize.FirstFew(rooms, maxRoomsShown))
}

// mebibytes formats an estimate, whose smaller parts mean nothing.
func mebibytes(bytes int64) string { return humanize.Bytes(bytes >> 20 << 20) }
