package orchestrator

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/scheduler"
)

// Plan is the result of a pass. An empty plan means that there is nothing to do until something changes or until Wake.
type Plan struct {
	// Changes bring the cluster closer to what its specs want. They belong in one transaction. A manager that must
	// split them may do so anywhere, because every prefix of the list is safe by itself. The order is: networks, nodes,
	// services, the end of old tasks, new tasks.
	Changes []cluster.Change
	// Decisions are the reasons, in the order in which they were made.
	Decisions []Decision
	// Wake is when another pass is needed even if nothing changes; zero for never.
	Wake time.Time
}

// Kind says what a decision does; filters and counters use it.
type Kind string

// The kinds of decisions.
const (
	ScaleUp    Kind = "scale-up"   // a slot, or a node of a global service or job, gets its first task
	ScaleDown  Kind = "scale-down" // a task is no longer wanted
	Restart    Kind = "restart"    // a task ended or lost its node and is replaced
	GiveUp     Kind = "give-up"    // a task ended and the restart policy does not allow a restart
	Release    Kind = "release"    // a task that was held back may start
	Update     Kind = "update"     // a task of an older spec is replaced by one of the present spec
	Moving     Kind = "move"       // a rebalance moves a replica to another node, or gives that up
	Place      Kind = "place"      // tasks were assigned to nodes
	Wait       Kind = "wait"       // tasks cannot get a node or an address now
	Reject     Kind = "reject"     // a node can no longer run a task
	Forget     Kind = "forget"     // old history was removed
	Allocation Kind = "allocation" // ports or addresses were allocated to a network, service or node, or none were free
)

// Decision is one reason and all tasks that it applies to.
type Decision struct {
	Kind Kind
	// ServiceID is the service that the decision is about, "" if there is none.
	ServiceID string
	// Tasks are the ids of the created tasks, or of the changed tasks if none was created.
	Tasks []string
	// Reason is one line for people to read.
	Reason string
	// Placement says how the scheduler chose the nodes. It is set for [Place] and [Wait] only.
	Placement *scheduler.Decision
	// StopsFirst is set if a task of a start-first update lets its predecessor stop first, for lack of memory.
	StopsFirst bool `json:",omitempty"`
}
