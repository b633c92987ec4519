package orchestrator

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Simulation is the result of [Simulate].
type Simulation struct {
	// Snapshot is the cluster at the end.
	Snapshot *cluster.Snapshot
	// Decisions are the decisions of all passes, in order.
	Decisions []Decision
	// Started and Ended have the number of the pass in which each task started or ended, by task id. A smaller number
	// means earlier.
	Started, Ended map[string]int
	// Settled is true if nothing is left to do, and false if more ended the simulation before that.
	Settled bool
}

// Simulate plays a cluster forward: pass after pass, with tasks that start at once, run for ever and stop when told to.
// Time advances only when there is nothing to do but wait. The result shows what an update or a new service leads to,
// without storing anything. Simulate owns st and changes it.
//
// more is called before each pass; the simulation ends when it returns false. The first pass costs as much as the
// cluster is large, the others as much as they change.
//
// Deprecated: use package simulate.
func Simulate(st *cluster.State, now time.Time, ids cluster.IDs, more func() bool) Simulation {
	p := New(Options{})
	p.Reset(st.Snapshot())
	out := Simulation{Started: make(map[string]int), Ended: make(map[string]int)}
	commit := func(changes []cluster.Change) []cluster.Event {
		events, err := st.Apply(&cluster.Txn{Time: now, Changes: changes}, st.Index()+1)
		if err != nil { // cannot happen: the plan was made for this state
			return nil
		}
		for i := range events {
			p.Observe(events[i])
		}
		return events
	}
	moving := tasksToSimulate(st.Snapshot())
	for pass := 1; more(); pass++ {
		if obeys := simulatedReports(st.Snapshot(), moving, now); len(obeys) > 0 {
			events := commit(obeys)
			out.note(events, pass)
			moving = changedTasks(events)
		} else {
			moving = nil
		}
		plan := p.Next(st.Snapshot(), now, ids)
		out.Decisions = append(out.Decisions, plan.Decisions...)
		switch {
		case len(plan.Changes) > 0:
			moving = append(moving, changedTasks(commit(plan.Changes))...)
		case len(moving) > 0:
		case plan.Wake.IsZero() || !plan.Wake.After(now):
			out.Settled = true
		default:
			now = plan.Wake
		}
		if out.Settled {
			break
		}
	}
	out.Snapshot = st.Snapshot()
	return out
}

// note remembers in which pass tasks started and ended.
func (f *Simulation) note(events []cluster.Event, pass int) {
	for i := range events {
		t, ok := events[i].New.(*cluster.Task)
		switch {
		case !ok:
		case cluster.Terminal(t.Status.State):
			f.Ended[t.ID] = pass
			fallthrough
		case t.Status.State == swarm.TaskStateRunning:
			if f.Started[t.ID] == 0 {
				f.Started[t.ID] = pass
			}
		}
	}
}

// tasksToSimulate returns the ids of all tasks; each may have to start or stop.
func tasksToSimulate(snap *cluster.Snapshot) []string {
	var ids []string
	for t := range snap.Tasks() {
		ids = append(ids, t.ID)
	}
	return ids
}

func changedTasks(events []cluster.Event) []string {
	var ids []string
	for i := range events {
		if events[i].Kind == cluster.KindTask && events[i].New != nil {
			ids = append(ids, events[i].ID())
		}
	}
	return ids
}

// simulatedReports returns the status reports of tasks that reach their desired state at once.
func simulatedReports(snap *cluster.Snapshot, tasks []string, now time.Time) []cluster.Change {
	var changes []cluster.Change
	for _, id := range tasks {
		t := snap.Task(id)
		if t == nil || t.NodeID == "" || cluster.Terminal(t.Status.State) {
			continue
		}
		if n := snap.Node(t.NodeID); n == nil || n.Status.State != swarm.NodeStateReady {
			continue // the node cannot start or stop the task
		}
		state := t.DesiredState
		if cluster.Before(swarm.TaskStateComplete, state) {
			state = swarm.TaskStateShutdown
		}
		if cluster.Before(t.Status.State, state) {
			st := t.Status
			st.State, st.Timestamp, st.Err = state, now, ""
			changes = append(changes, cluster.PatchTask(id, cluster.TaskPatch{Status: &st, AppliedAt: now}))
		}
	}
	return changes
}

// Foreseen is the former name of [Simulation].
//
// Deprecated: use [Simulation].
type Foreseen = Simulation

// Foresee is the former name of [Simulate].
//
// Deprecated: use [Simulate].
func Foresee(st *cluster.State, now time.Time, ids cluster.IDs, more func() bool) Simulation {
	return Simulate(st, now, ids, more)
}

// NeedsForce returns false.
//
// Deprecated: an update to a version that has failed before no longer has to be forced.
func NeedsForce(*cluster.Snapshot, *cluster.Service, swarm.ServiceSpec) bool { return false }
