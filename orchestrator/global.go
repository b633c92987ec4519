package orchestrator

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// reconcileAllNodes reconciles every slot of a global service or job: one for each node, and one for each removed node
// that still has tasks.
func (x *pass) reconcileAllNodes(s *service) {
	byNode := make(map[int][]*cluster.Task)
	for t := range x.snap.TasksOfService(s.id) {
		num := x.node(t.NodeID).num
		byNode[num] = append(byNode[num], t)
	}
	nums := make([]int, 0, len(x.nodes))
	for _, n := range x.nodes {
		nums = append(nums, n.num)
	}
	x.sortSlots(s, nums)
	for _, num := range nums {
		if tasks := byNode[num]; len(tasks) > 0 || x.byNumber[num].obj != nil {
			x.reconcileSlot(s, num, tasks)
		}
	}
}

// reconcileNodeSlot makes sure that a global service or job has its task on one node, if the node can run it
// (swarm-semantics.md, 4.4).
func (x *pass) reconcileNodeSlot(sl *slot) {
	n := sl.node
	if n.obj == nil {
		for _, t := range sl.tasks {
			x.remove(t)
			x.recordFor(ScaleDown, sl.service, t.ID, "its node was removed")
		}
		sl.tasks = sl.tasks[:0]
		return
	}
	switch {
	case n.lost() && sl.mode.job():
		// No other node can do this node's work. The task may still run, and its result counts when the node is back.
		return
	case n.lost():
		x.stopOnNode(sl, fmt.Sprintf("node %s is down; the task continues if the node returns with it", hostname(n)))
		return
	case !n.keepsTasks():
		x.stopOnNode(sl, fmt.Sprintf("node %s is drained; global tasks do not move to other nodes", hostname(n)))
		return
	case !x.meetsConstraints(sl.obj, n):
		x.stopOnNode(sl, fmt.Sprintf("node %s does not meet the service's constraints", hostname(n)))
		return
	case !x.hasDataPlaneFor(n, sl.obj.Spec.Labels, sl.obj.Spec.TaskTemplate.Networks, x.endpoint(sl.service)):
		x.stopOnNode(sl, fmt.Sprintf("the task needs published ports or overlay networks, which node %s "+
			"does not serve; 'miniswarm doctor --all' says why", hostname(n)))
		return
	case !cluster.Allowed(n.obj).Covers(cluster.Needs(sl.obj.Spec.TaskTemplate.ContainerSpec)):
		x.stopUnstartedTasks(sl,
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
				sl.tasks[i] = x.shutdown(t)
				x.recordFor(GiveUp, sl.service, t.ID,
					fmt.Sprintf(format, endReason(t), hostname(n), t.ServiceAnnotations.Name))
			}
		}
		return
	}
	x.restartSlot(sl)
	if slices.ContainsFunc(sl.tasks, (*cluster.Task).Wanted) || sl.awaitsRun(n) {
		return
	}
	if len(sl.tasks) > 0 && !mayRestart(sl.tasks[0], sl.tasks) {
		return
	}
	t := x.newTask(sl.service, sl.num)
	if model := x.modelForNewSlots(sl.service); model != nil {
		copySpec(t, model)
	}
	for _, old := range slices.Concat(sl.tasks, sl.earlierRuns) {
		if x.mayBeRunning(old) { // the node was down and has not stopped its old task yet
			t.Replaces, t.DesiredState = old.ID, swarm.TaskStateReady
			x.wakeForRelease(sl, t)
		}
	}
	x.recordFor(ScaleUp, sl.service, t.ID, "a global service runs one task on every node")
	sl.tasks = slices.Insert(sl.tasks, 0, t)
}

// stopOnNode stops the service's tasks on a node that must not run them. Their records stay.
func (x *pass) stopOnNode(sl *slot, why string) {
	for i, t := range sl.tasks {
		if t.Wanted() {
			sl.tasks[i] = x.shutdown(t)
			x.recordFor(ScaleDown, sl.service, t.ID, why)
		}
	}
}

// stopUnstartedTasks is for a node that does not allow the privileges, devices or GPUs that the service needs. Tasks
// that run with the present spec continue; all others stop.
func (x *pass) stopUnstartedTasks(sl *slot, why string) {
	for i, t := range sl.tasks {
		runs := t.Status.State == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateStarting
		if t.Wanted() && (!runs || x.outdated(sl.service, t)) {
			sl.tasks[i] = x.shutdown(t)
			x.recordFor(ScaleDown, sl.service, t.ID, why)
		}
	}
}

// hasDataPlaneFor reports whether the node can connect tasks that have these labels, networks and ports.
func (x *pass) hasDataPlaneFor(
	n *node, labels map[string]string, networks []swarm.NetworkAttachmentConfig, e *swarm.Endpoint,
) bool {
	return !n.obj.NoDataPlane || !x.accounts.NeedsDataPlane(networks, e) && !cluster.HasDomain(labels)
}

// meetsConstraints reports whether the node meets the present constraints of the service.
func (x *pass) meetsConstraints(s *cluster.Service, n *node) bool {
	return x.accounts.MeetsConstraints(constraints(s), n.obj)
}
