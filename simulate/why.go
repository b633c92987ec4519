package simulate

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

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
	// Decision has its full form.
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
		last = cmp.Or(last, f)
		for k, d := range slices.Backward(f.Decisions) {
			switch at := slices.Index(d.Tasks, taskID); {
			case at < 0 || d.Kind == orchestrator.Wait:
			case d.Kind != orchestrator.Place && f.Before.Task(taskID) == nil:
				e.Cause = d.Reason
			case d.Kind == orchestrator.Place && d.Placement != nil && !e.AsDecided:
				e.asDecided(f, k, at, t)
			}
		}
	}
	if last == nil {
		return e, fmt.Errorf("explain task %s: there is no such task", taskID)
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

// asDecided explains task i of decision k. It leaves e as it is if the scheduler does not choose the same node again,
// as may happen with a recording of another version.
func (e *Explanation) asDecided(f *Frame, k, i int, t *cluster.Task) {
	short := f.Decisions[k].Placement
	a := accountsAt(f, k)
	for nodeID, n := range short.Failing {
		a.SetFailures([]scheduler.Failures{{
			ServiceID: t.ServiceID, SpecVersion: t.SpecVersion.Index, NodeID: nodeID,
			Times: slices.Repeat([]time.Time{short.Time}, min(max(n, 0), MaxTasks)),
		}})
	}
	bare := *t
	bare.NodeID, bare.NetworksAttachments, bare.GenericResources = "", nil, nil
	g := scheduler.Group{Task: &bare, N: min(short.Wanted, f.Snapshot.Len(cluster.KindTask))}
	d := a.ExplainInGroup(g, i, short.Time)
	if len(d.Winners) == 0 || d.Winners[0].NodeID != t.NodeID {
		return
	}
	e.Task, e.NodeID, e.Time, e.AsDecided = TaskName(f.Snapshot, t), t.NodeID, short.Time, true
	e.Decision, e.Alternatives = d, a.Alternatives(g, i, short.Time)
	e.Summary = fmt.Sprintf("%s went to %s: %s.", e.Task, NodeName(f.Before, t.NodeID), d.Why)
}

// accountsAt returns the scheduler's accounts as they were before decision k of the frame. A pass first ends tasks and
// then places groups. Reports of agents in the same frame came after the pass.
func accountsAt(f *Frame, k int) *scheduler.Accounts {
	a, now := scheduler.FromSnapshot(f.Before), f.Decisions[k].Placement.Time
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
	a := scheduler.FromSnapshot(f.Snapshot)
	a.SetFailures(f.Failures)
	e.Task, e.NodeID, e.Time, e.Decision = TaskName(f.Snapshot, t), t.NodeID, f.Time, a.Explain(t, f.Time)
	node, winners := NodeName(f.Snapshot, t.NodeID), e.Decision.Winners
	switch {
	case Waiting(t):
		e.Summary = fmt.Sprintf("%s waits: %s.", e.Task, cmp.Or(t.Status.Err, e.Decision.Why))
	case t.NodeID == "":
		e.Summary = e.Task + " ended before it got a node."
	case perNode(t):
		e.Summary = fmt.Sprintf("%s is on %s because a global service has a task on every suitable node.", e.Task, node)
	case len(winners) == 0:
		e.Summary = fmt.Sprintf("%s was placed on %s earlier. Now %s.", e.Task, node, e.Decision.Why)
	default:
		e.Summary = fmt.Sprintf("%s was placed on %s earlier. Now it would go to %s: %s.", e.Task, node,
			NodeName(f.Snapshot, winners[0].NodeID), e.Decision.Why)
	}
	// A task that waits although a node fits lacks something else, such as an address.
	if !perNode(t) && (!Waiting(t) || len(winners) == 0) {
		a.SetTask(t, nil)
		e.Alternatives = a.Alternatives(scheduler.Group{Task: t, N: 1}, 0, f.Time)
	}
}
