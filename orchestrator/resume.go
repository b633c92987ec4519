package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// The tasks of a node that is down are told to stop, and their replacements start wherever they can. But the node may
// only be unreachable, and then it does not receive that order. If it returns before a replacement is ready, the order
// is taken back and the replacement is canceled: the first one that is ready stays.
//
// Because the order is given first and revoked later, no rule has to predict whether the node returns, or whether a
// replica can start elsewhere. No new field is stored, so a leader of an older version simply restarts the task.

// failover is a task that was told to stop on a node that is down, with what has happened in its slot since.
type failover struct {
	task         *cluster.Task
	replacements []*cluster.Task
	// complete is set if a replacement has taken over.
	complete bool
	// reversible is set if the task can continue in place of its replacements.
	reversible bool
}

// Resume returns the changes that let the tasks of a node that is down continue. running has the ids of the tasks that
// the node still runs. The changes belong into the transaction that marks the node as Ready, because the node must not
// receive the order to stop. They conflict with any change that gives a replacement its node.
func Resume(snap *cluster.Snapshot, nodeID string, running []string) (changes []cluster.Change) {
	var all []*failover
	groups := make(map[volumeplace.GroupID][]*failover)
	for t := range snap.TasksOfNode(nodeID) {
		if f := failoverOf(snap, t); f != nil {
			f.reversible = f.reversible && slices.Contains(running, t.ID)
			all = append(all, f)
			if id, isMember := f.group(snap); isMember {
				groups[id] = append(groups[id], f)
			}
		}
	}
	for _, f := range all {
		together := []*failover{f}
		if id, isMember := f.group(snap); isMember {
			together = groups[id]
		}
		if f.reversible && mayReverse(together) {
			changes = append(changes, f.reverse(snap)...)
		}
	}
	return changes
}

// group returns the placement group that the task follows. A job follows none once it has started.
func (f *failover) group(snap *cluster.Snapshot) (_ volumeplace.GroupID, isMember bool) {
	g, isMember := volumeplace.GroupOf(&snap.Service(f.task.ServiceID).Spec)
	return g.GroupID, isMember && f.task.JobIteration == nil
}

// mayReverse decides for tasks that must share a node. They stay until all their replacements are ready, or one is
// that cannot be canceled.
func mayReverse(together []*failover) bool {
	isOpen := func(f *failover) bool { return f.reversible && !f.complete }
	isFinal := func(f *failover) bool { return f.complete && !f.reversible }
	return slices.ContainsFunc(together, isOpen) && !slices.ContainsFunc(together, isFinal)
}

// reverse returns the changes that take a failover back. The replacements leave no record, so nothing counts them as a
// crash, a restart attempt or a failed update.
func (f *failover) reverse(snap *cluster.Snapshot) []cluster.Change {
	resumed := *f.task
	resumed.DesiredState = modeOf(snap.Service(resumed.ServiceID)).goal()
	changes := []cluster.Change{cluster.UpdateOf(&resumed)}
	for _, next := range f.replacements {
		if finished(next) {
			changes = append(changes, cluster.RemoveSeen(next))
		} else { // a patch, because an update would conflict with each step that the replacement's node reports
			changes = append(changes, cluster.PatchTask(next.ID, cluster.TaskPatch{DesiredState: swarm.TaskStateRemove}))
		}
	}
	return changes
}

// Kept reports whether the task is on a node that is down, and is expected to continue if the node returns with it.
func Kept(snap *cluster.Snapshot, t *cluster.Task) bool {
	if t.Wanted() {
		s := snap.Service(t.ServiceID)
		return s != nil && modeOf(s) != globalJob && isDown(snap.Node(t.NodeID))
	}
	f := failoverOf(snap, t)
	return f != nil && f.reversible && !f.complete
}

func isDown(n *cluster.Node) bool { return n != nil && n.Status.State == swarm.NodeStateDown }

// failoverOf returns nil unless the task is on a node that is down, and was told to stop.
func failoverOf(snap *cluster.Snapshot, t *cluster.Task) *failover {
	s, n := snap.Service(t.ServiceID), snap.Node(t.NodeID)
	isStopping := t.DesiredState == swarm.TaskStateShutdown && t.Live()
	if !isStopping || s == nil || !isDown(n) {
		return nil
	}
	f := &failover{task: t, reversible: belongsOn(snap, t, s, n)}
	slot := snap.TasksOfSlot(s.ID, t.Slot)
	if modeOf(s).perNode() {
		slot = snap.TasksOfNode(n.ID)
	}
	for o := range slot {
		if o.ID == t.ID || o.ServiceID != s.ID || o.DesiredState == swarm.TaskStateRemove {
			continue
		}
		isNewer := o.Replaces == t.ID || wallclock.CompareTasks(&o.Task, &t.Task) > 0
		followsLoss := isNewer && !o.CreatedAt.Before(n.DownSince)
		switch {
		case o.NodeID == n.ID && isStartingOrRunning(o):
			// Both were lost during a start-first update, and only one may continue.
			continuesInstead := isNewer && belongsOn(snap, o, s, n)
			if o.Wanted() || continuesInstead {
				return nil
			}
		case followsLoss && o.NodeID != n.ID && isIrreversible(o):
			f.complete, f.reversible = true, false
		case o.Wanted(), followsLoss && restarted(o):
			isReady := o.Running() && !outcome.Unreachable(o.Task)
			f.replacements, f.complete = append(f.replacements, o), f.complete || isReady
		}
	}
	return f
}

// isIrreversible reports whether a replacement has begun a job, has done a migration, or may have newer data.
func isIrreversible(t *cluster.Task) bool {
	switch {
	case t.NodeID == "" || t.Status.State == swarm.TaskStateRejected:
		return false
	case t.JobIteration != nil:
		return !cluster.Before(t.Status.State, swarm.TaskStateStarting)
	}
	hasStorage := volumeplace.HasVolumes(t) || mayWriteToHost(t)
	mayHaveData := hasStorage && !cluster.Before(t.Status.State, swarm.TaskStateRunning)
	return mayHaveData || Done(t)
}

// belongsOn reports whether the task would stay on its node if the node were Ready.
func belongsOn(snap *cluster.Snapshot, t *cluster.Task, s *cluster.Service, n *cluster.Node) bool {
	if t.Spec.ContainerSpec == nil || mustVacate(snap, t, n) || isSuperseded(t, s) {
		return false
	}
	rules, _ := scheduler.ParseConstraints(constraints(s)) // constraints that do not parse exclude no node
	return !slices.ContainsFunc(rules, func(c scheduler.Constraint) bool { return !c.Matches(n) })
}

// mustVacate reports whether the task's node is drained, or its data there is no longer in use.
func mustVacate(snap *cluster.Snapshot, t *cluster.Task, n *cluster.Node) bool {
	barred, _ := volumeplace.Barred(snap, t, n.ID)
	return n.Spec.Availability == swarm.NodeAvailabilityDrain || barred != "" || replicadata.Stale(t)
}

// isSuperseded reports whether an update, or the next run of a job, replaces the task.
func isSuperseded(t *cluster.Task, s *cluster.Service) bool {
	switch {
	case t.OneOff != nil:
		return false
	case t.JobIteration != nil:
		return t.JobIteration.Index != iteration(s)
	}
	return diffSpec(t, s).different && !paused(s)
}
