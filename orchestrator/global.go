package orchestrator

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// A global service runs one task on each eligible node. This file starts and stops these tasks as nodes change. Unlike
// in Swarm, such changes do not update the service faster than its update settings allow.

// reconcileAllNodes reconciles every slot of a global service or job: one for each node, and one for each removed node
// that still has tasks.
func reconcileAllNodes(tx *draft, s *service) {
	byNode := make(map[int][]*cluster.Task)
	for t := range tx.snap.TasksOfService(s.id) {
		num := tx.node(t.NodeID).num
		byNode[num] = append(byNode[num], t)
	}
	nums := make([]int, 0, len(tx.nodes))
	for _, n := range tx.nodes {
		nums = append(nums, n.num)
	}
	tx.sortSlots(s, nums)
	for _, num := range nums {
		if tasks := byNode[num]; len(tasks) > 0 || tx.byNumber[num].obj != nil {
			reconcileSlot(tx, s, num, tasks)
		}
	}
}

// reconcileNodeSlot makes sure that a global service or job has its task on one node, if the node can run it
// (swarm-semantics.md, 4.4).
func reconcileNodeSlot(tx *draft, sl *slot) {
	n := sl.node
	if n.obj == nil {
		for _, t := range sl.tasks {
			tx.remove(t)
			tx.recordFor(ScaleDown, sl.service, t.ID, "its node was removed")
		}
		sl.tasks = sl.tasks[:0]
		return
	}
	switch {
	case n.lost() && sl.mode.job():
		// No other node can do this node's work. The task may still run, and its result counts when the node is back.
		return
	case n.lost():
		for i, t := range sl.tasks {
			if _, waits := tx.waitsForNode(t); t.Wanted() && !waits {
				stopTask(tx, sl, i, ScaleDown,
					fmt.Sprintf("node %s is down; the task continues if the node returns with it", hostname(n)))
			}
		}
		return
	case !n.keepsTasks():
		stopOnNode(tx, sl, fmt.Sprintf("node %s is drained; global tasks do not move to other nodes", hostname(n)))
		return
	case !tx.meetsConstraints(sl.obj, n):
		stopOnNode(tx, sl, fmt.Sprintf("node %s does not meet the service's constraints", hostname(n)))
		return
	case !hasDataPlaneFor(tx, n, sl.obj.Spec.Labels, sl.obj.Spec.TaskTemplate.Networks, tx.endpoint(sl.service)):
		stopOnNode(tx, sl, fmt.Sprintf("the task needs published ports or overlay networks, which node %s "+
			"does not serve; 'miniswarm doctor --all' says why", hostname(n)))
		return
	case !cluster.Allowed(n.obj).Covers(cluster.Needs(sl.obj.Spec.TaskTemplate.ContainerSpec)):
		stopUnstartedTasks(tx, sl,
			fmt.Sprintf("the task needs privileges, devices or GPUs that node %s does not allow", hostname(n)))
		return
	case n.paused(), n.obj.EngineGone():
		// Running tasks stay. Tasks that end are not restarted before the node takes tasks again.
		format := "%s; node %s is paused, so service %s gets no new task there until it is active"
		if !n.paused() {
			format = "%s; node %s has lost its Docker Engine, so service %s gets no new task there until that is back"
		}
		for i, t := range sl.tasks {
			if t.Wanted() && cluster.Terminal(t.Status.State) {
				stopTask(tx, sl, i, GiveUp,
					fmt.Sprintf(format, endReason(t), hostname(n), t.ServiceAnnotations.Name))
			}
		}
		return
	}
	restartSlot(tx, sl)
	if slices.ContainsFunc(sl.tasks, (*cluster.Task).Wanted) || sl.awaitsRun(n, tx.now) {
		return
	}
	if len(sl.tasks) > 0 && !mayRestart(sl.tasks[0], sl.tasks) {
		return
	}
	t := tx.newTask(sl.service, sl.num)
	if model := modelForNewSlots(tx, sl.service); model != nil {
		copySpec(t, model)
	}
	for _, old := range slices.Concat(sl.tasks, sl.earlierRuns) {
		if tx.mayBeRunning(old) { // the node was down and has not stopped its old task yet
			holdBack(t, old)
			wakeForRelease(tx, sl, t)
		}
	}
	tx.recordFor(ScaleUp, sl.service, t.ID, "a global service runs one task on every node")
	sl.tasks = slices.Insert(sl.tasks, 0, t)
}

// stopOnNode stops the service's tasks on a node that must not run them. Their records stay.
func stopOnNode(tx *draft, sl *slot, why string) {
	for i, t := range sl.tasks {
		if t.Wanted() {
			stopTask(tx, sl, i, ScaleDown, why)
		}
	}
}

// stopUnstartedTasks is for a node that does not allow the privileges, devices or GPUs that the service needs. Tasks
// that run with the present spec continue; all others stop.
func stopUnstartedTasks(tx *draft, sl *slot, why string) {
	for i, t := range sl.tasks {
		if !t.Wanted() {
			continue
		}
		runs := t.Status.State == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateStarting
		if !runs || tx.outdated(sl.service, t) {
			stopTask(tx, sl, i, ScaleDown, why)
		}
	}
}

// hasDataPlaneFor reports whether the node can connect tasks that have these labels, networks and ports.
func hasDataPlaneFor(
	tx *draft, n *node, labels map[string]string, networks []swarm.NetworkAttachmentConfig, e *swarm.Endpoint,
) bool {
	if !n.obj.NoDataPlane {
		return true
	}
	return !tx.accounts.NeedsDataPlane(networks, e) && !cluster.HasDomain(labels)
}

// meetsConstraints reports whether the node meets the present constraints of the service.
func (tx *draft) meetsConstraints(s *cluster.Service, n *node) bool {
	return tx.accounts.MeetsConstraints(constraints(s), n.obj)
}
