package simulate

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/load/simload"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// Frame is one step in the life of a cluster. Frames are immutable and share memory.
type Frame struct {
	Time time.Time
	// Before and Snapshot are the cluster before and after Changes.
	Before, Snapshot *cluster.Snapshot
	Changes          []cluster.Event
	// Full is set if the frame does not continue an earlier one. It has no Changes then.
	Full bool
	// Decisions were made on Before. Changes has their effects.
	Decisions []orchestrator.Decision
	// Managers has no leader during an election.
	Managers []Manager
	// Failures is what the scheduler remembers besides the snapshot. Only full frames have it.
	Failures []scheduler.Failures

	// Notes say what a simulated world did: "power fails on node2".
	Notes []string
	// Silent has the ids of the simulated nodes that are unreachable (powered off or partitioned), also before the
	// leader has noticed.
	Silent map[string]bool
	// Err says why a scheduled event was refused, or why Scorer has failed.
	Err error
	// Scorer ranks the nodes of a simulated world. It is nil if the cluster's strategy does.
	Scorer Scorer
	// Traffic has the simulated loads and what has become of them up to this frame. It is nil without any.
	Traffic *simload.State

	// Pass has the inputs from which a real leader made Decisions, nil if its orchestrator did not run.
	Pass *Pass
	// Autoscaling has the steps in which the leader's autoscaler changed a number of replicas, or the reason for it.
	Autoscaling []autoscale.Step
	// Replayable is set in a full frame from which a real leader's orchestrator has started from scratch.
	Replayable bool
	// Mask hides the private values of a spec as they are hidden in Snapshot. It is nil if that is not possible.
	Mask func(swarm.ServiceSpec) swarm.ServiceSpec
}

// Pass has the inputs of one pass of the orchestrator, besides the snapshot.
type Pass struct {
	Time time.Time
	// IDs are the ids that the pass has drawn for new tasks.
	IDs []string `json:",omitempty"`
}

// Manager is a member of the raft group.
type Manager struct {
	NodeID, Hostname  string
	Leader, Reachable bool
	// Index is the last entry that the manager's log is known to have.
	Index uint64
}

// Leader returns the hostname of the leader, "" if there is none.
func (f *Frame) Leader() string {
	for _, m := range f.Managers {
		if m.Leader {
			return m.Hostname
		}
	}
	return ""
}

// task returns a task as it is after the frame, or as it was if the frame removes it.
func (f *Frame) task(id string) *cluster.Task {
	if t := f.Snapshot.Task(id); t != nil || f.Before == nil {
		return t
	}
	return f.Before.Task(id)
}

// NodeName returns the hostname of a node, or its id if it has none.
func NodeName(snap *cluster.Snapshot, id string) string { return snap.NodeName(id) }

// TaskName returns the name of the task's replica: "web.3", or "agent.node2" in a global service.
func TaskName(snap *cluster.Snapshot, t *cluster.Task) string {
	if perNode(t) && t.OneOff == nil {
		return t.ServiceAnnotations.Name + "." + NodeName(snap, t.NodeID)
	}
	return t.ServiceAnnotations.Name + "." + t.SlotName()
}

// perNode reports whether the task was created for one node.
func perNode(t *cluster.Task) bool { return t.Slot == 0 && !t.Numbered }

// Waiting reports whether the task is wanted and has found no node yet.
func Waiting(t *cluster.Task) bool {
	return t.Wanted() && cluster.Before(t.Status.State, swarm.TaskStateAssigned)
}

// replica identifies the tasks that replace each other.
type replica struct{ service, slot string }

func replicaOf(t *cluster.Task) replica { return replica{t.ServiceID, t.SlotName()} }

// versions returns the old and the new object of a change. Both are nil if the object has another type.
func versions[T cluster.Object](ev cluster.Event) (old, next T) {
	old, _ = ev.Old.(T)
	next, _ = ev.New.(T)
	return old, next
}
