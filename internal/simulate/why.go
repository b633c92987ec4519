package simulate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// A frame is one step of a simulation, with the cluster before and after it. It records only a summary of each
// scheduling decision. To show how every node ranked, this file rebuilds the scheduler's state ([scheduler.Accounts])
// from before the decision, repeats the decision, and checks that the same nodes win.

// Explanation says why a task is on its node, or why it has none.
type Explanation struct {
	// Task is the name of the replica. Summary is the answer in a sentence.
	Task, Summary string
	// Cause says why the task was created, "" if that is not known.
	Cause string
	// AsDecided is set if the explanation is about the moment of the placement. Otherwise it is about the last frame.
	AsDecided bool
	Time      time.Time
	// NodeID is the task's node, SecondID the best of the others. Each is "" if there is none.
	NodeID, SecondID string
	// Decision includes the table of all nodes.
	Decision     scheduler.Decision
	Alternatives []scheduler.Alternative
}

// Why explains the node of a task. If one of the frames has placed the task, Why shows the cluster as the scheduler saw
// it then. Its cost grows with the size of the cluster.
func Why(frames []Frame, taskID string) (Explanation, error) {
	var e Explanation
	var last *Frame // the latest frame with the task
	for i := len(frames) - 1; i >= 0; i-- {
		f := &frames[i]
		t := f.Snapshot.Task(taskID)
		if t == nil {
			continue
		}
		if f.Scorer != nil && perNode(t) { // a global task is created for its node, so no strategy has chosen that
			f = new(*f)
			f.Scorer = nil
		}
		last = cmp.Or(last, f)
		for k, d := range slices.Backward(f.Decisions) {
			switch {
			case !slices.Contains(d.Tasks, taskID) || d.Kind == orchestrator.Wait:
			case d.Kind != orchestrator.Place && f.Before.Task(taskID) == nil:
				e.Cause = d.Reason
			case d.Kind == orchestrator.Place && !e.AsDecided:
				e.asDecided(f, k, t)
			}
		}
	}
	if last == nil {
		return e, fmt.Errorf("cannot explain task %s: there is no such task", taskID)
	}
	if !e.AsDecided {
		e.atPresent(last, last.Snapshot.Task(taskID))
	}
	for _, row := range e.Decision.Table {
		if row.Fits && row.NodeID != e.NodeID && e.NodeID != "" {
			e.SecondID = row.NodeID
			break
		}
	}
	return e, nil
}

// asDecided explains a task that decision k of the frame has placed.
func (e *Explanation) asDecided(f *Frame, k int, t *cluster.Task) {
	e.Task, e.NodeID, e.Time, e.AsDecided = TaskName(f.Snapshot, t), t.NodeID, f.Time, true
	if f.Pass != nil {
		e.Time = f.Pass.Time
	}
	bare := *t
	bare.NodeID, bare.NetworksAttachments, bare.GenericResources = "", nil, nil
	if f.Decisions[k].Placement != nil && e.placeAgain(f, k, &bare) {
		return
	}
	// The task could go to only one node, or the recording is of a version that ranks otherwise.
	d := accountsAt(f, k, e.Time).Explain(&bare, e.Time)
	d.Why, d.Explanation, d.Winners = "it was "+f.Decisions[k].Reason, "", nil
	switch {
	case perNode(t):
		d.Why = globalReason
	case f.Decisions[k].Placement != nil:
		d.Why = "the reason is unknown, because the scheduler chooses differently when it repeats the decision " +
			"(this can happen with a recording from another version of miniswarm)"
	}
	for i := range d.Table {
		d.Table[i].Winner = d.Table[i].NodeID == t.NodeID
	}
	e.Decision, e.Summary = d, fmt.Sprintf("%s went to %s: %s.", e.Task, NodeName(f.Before, t.NodeID), d.Why)
}

const globalReason = "a global service has a task on every suitable node"

// placeAgain lets the scheduler place the task's group again, and explains the task if that has the recorded result.
func (e *Explanation) placeAgain(f *Frame, k int, t *cluster.Task) bool {
	recorded := f.Decisions[k].Placement
	first, earlier := placedBefore(f, k, t.ID, e.NodeID)
	g := scheduler.Group{Task: t, N: min(recorded.Wanted, f.Snapshot.Len(cluster.KindTask))}
	// For a replacement, the orchestrator leaves out tasks that are about to stop: all, or only the one in its slot.
	all, own := predecessors(f, t)
	for _, leaving := range [][]*cluster.Task{all, own, nil} {
		a := accountsAt(f, first, recorded.Time)
		for _, old := range leaving {
			a.SetTask(old, nil)
		}
		for nodeID, n := range recorded.Failing {
			a.SetFailures([]scheduler.Failures{{
				ServiceID: t.ServiceID, SpecVersion: t.SpecVersion.Index, NodeID: nodeID,
				Times: slices.Repeat([]time.Time{recorded.Time}, min(max(n, 0), MaxTasks)),
			}})
		}
		res := a.Place(g, recorded.Time)
		a.Rollback()
		var here []int
		for i, p := range res.Placements {
			if p.NodeID == e.NodeID {
				here = append(here, i)
			}
		}
		if earlier >= len(here) || !slices.Equal(res.Decision.Winners, recorded.Winners) {
			continue
		}
		i := here[earlier]
		e.Decision, e.Alternatives = a.ExplainInGroup(g, i, recorded.Time), a.Alternatives(g, i, recorded.Time)
		e.Summary = fmt.Sprintf("%s went to %s: %s.", e.Task, NodeName(f.Before, e.NodeID), e.Decision.Why)
		if len(leaving) > 0 {
			e.Summary += " Tasks that were about to be replaced did not count."
		}
		return true
	}
	return false
}

// placedBefore returns the first decision about the group of decision k, and how many tasks of that group went to the
// node before the given task did.
func placedBefore(f *Frame, k int, taskID, nodeID string) (first, earlier int) {
	first = k
	for i, d := range f.Decisions[:k+1] {
		own := f.Decisions[k].Placement
		if d.Placement == nil || d.Placement.TaskID != own.TaskID {
			continue
		}
		// A replacement that does not fit on the group's node is placed alone, by a decision of its own.
		if first = min(first, i); d.Kind != orchestrator.Place || d.Placement.Wanted != own.Wanted {
			continue
		}
		for _, id := range d.Tasks {
			if id == taskID {
				break
			}
			if t := f.Snapshot.Task(id); t != nil && t.NodeID == nodeID {
				earlier++
			}
		}
	}
	return first, earlier
}

// predecessors returns the tasks of t's service that still run while a newer task is in their slot, and those among
// them in the slot of t. Both are empty unless t has such a predecessor.
func predecessors(f *Frame, t *cluster.Task) (all, own []*cluster.Task) {
	for old := range f.Before.TasksOfService(t.ServiceID) {
		if now := f.Snapshot.Task(old.ID); now == nil || !old.Live() || !now.Wanted() {
			continue
		}
		for next := range f.Snapshot.TasksOfSlot(t.ServiceID, old.Slot) {
			if next.Wanted() && next.CreatedAt.After(old.CreatedAt) {
				if all = append(all, old); old.Slot == t.Slot {
					own = append(own, old)
				}
				break
			}
		}
	}
	if own == nil {
		return nil, nil
	}
	return all, own
}

// accountsAt returns the scheduler's accounts as they were before decision k of the frame. A pass first ends tasks and
// then places groups. Reports of agents in the same frame came after the pass.
func accountsAt(f *Frame, k int, now time.Time) *scheduler.Accounts {
	a := f.withScorer(scheduler.FromSnapshot(f.Before), f.Before)
	seen := make(map[string]bool)
	for _, ev := range f.Changes {
		if ev.Kind != cluster.KindTask || seen[ev.ID()] {
			continue
		}
		seen[ev.ID()] = true
		switch old, t := f.Before.Task(ev.ID()), f.Snapshot.Task(ev.ID()); {
		case old == nil || !old.Live():
		case t == nil || cluster.Terminal(t.Status.State) && t.Status.Timestamp.Equal(now):
			a.SetTask(old, nil)
		case !t.Wanted():
			stopping := *old
			stopping.DesiredState = t.DesiredState
			a.SetTask(old, &stopping)
		}
	}
	for _, d := range f.Decisions[:k] {
		for _, id := range d.Tasks {
			if t := f.Snapshot.Task(id); t != nil && d.Kind == orchestrator.Place {
				booked := *t
				booked.Status.State = swarm.TaskStateAssigned
				a.SetTask(nil, &booked)
			}
		}
	}
	return a
}

// atPresent explains a task by the cluster of one frame.
func (e *Explanation) atPresent(f *Frame, t *cluster.Task) {
	a := f.withScorer(scheduler.FromSnapshot(f.Snapshot), f.Snapshot)
	a.SetFailures(f.Failures)
	e.Task, e.NodeID, e.Time, e.Decision = TaskName(f.Snapshot, t), t.NodeID, f.Time, a.Explain(t, f.Time)
	node, winners := NodeName(f.Snapshot, t.NodeID), e.Decision.Winners
	s := f.Snapshot.Service(t.ServiceID)
	bound := s != nil && volumeplace.Pinned(f.Snapshot, s) && (t.NodeID != "" || volumeplace.Waits(t.Status.Err))
	inGroup := s != nil && volumeplace.InGroup(s)
	switch {
	case Waiting(t):
		e.Summary = fmt.Sprintf("%s waits: %s.", e.Task, cmp.Or(t.Status.Err, e.Decision.Why))
	case t.NodeID == "":
		e.Summary = e.Task + " never ran: it was removed or replaced while it waited for a node."
	case perNode(t):
		e.Summary = fmt.Sprintf("%s is on %s because %s.", e.Task, node, globalReason)
	case inGroup:
		e.Summary = fmt.Sprintf("%s is on %s with its %s.", e.Task, node, volumeplace.ParseGroup(s.Spec.Labels))
	case bound:
		e.Summary = fmt.Sprintf("%s is on %s, and stays there with its volume %s.", e.Task, node,
			strings.Join(volumeplace.Names(t, f.Snapshot.Node(t.NodeID)), ", "))
	case len(winners) == 0:
		e.Summary = fmt.Sprintf("%s was placed on %s earlier. A new task like it would now have to wait: %s. "+
			"That alone does not stop %[1]s.", e.Task, node, cmp.Or(e.Decision.Explanation, e.Decision.Why))
	default:
		e.Summary = fmt.Sprintf("%s was placed on %s earlier. Now it would go to %s: %s.", e.Task, node,
			NodeName(f.Snapshot, winners[0].NodeID), e.Decision.Why)
	}
	// A task that waits although a node fits lacks something else, such as an address. Nor can the scheduler
	// move a task away from its volume.
	if !perNode(t) && !bound && !inGroup && (!Waiting(t) || len(winners) == 0) {
		a.SetTask(t, nil)
		e.Alternatives = a.Alternatives(scheduler.Group{Task: t, N: 1}, 0, f.Time)
	}
}
