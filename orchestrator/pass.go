package orchestrator

import (
	"maps"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// pass is one call of [Planner.Next]. It finds out from the planner's marks what has to be checked, and calls the steps
// for that. A step is a function or a type that gets the draft and whatever else it uses, but never the pass.
type pass struct {
	*Planner
	tx       *draft
	placer   placer
	attacher attacher
}

// Next returns what is to be done at the time now. snap must be exactly the state that was observed, and ids returns
// the ids of new tasks. The planner expects to observe the committed changes of a plan before the next call. If a plan
// is not committed, or only a part of it, the next plan has the missing changes again, so a plan may be dropped.
func (p *Planner) Next(snap *cluster.Snapshot, now time.Time, ids cluster.IDs) Plan {
	p.setTime(snap, now)
	p.accounts.SetMemory(snap)
	tx := newDraft(p, snap, ids)
	x := &pass{Planner: p, tx: tx}
	x.attacher = attacher{tx: tx, allocator: p.allocator, attachments: make(map[*node]map[string]string)}
	x.placer = placer{tx: tx, allocator: p.allocator, attacher: &x.attacher, lackMemory: p.lackMemory}

	x.markDue()
	p.allocator.allocateNetworks(tx) // gives new networks their subnets and VXLAN ids (networkalloc.go)
	x.processNodeChanges()           // marks the slots on changed nodes, and evicts tasks (nodechanges.go)
	x.extrasBeforeServices()
	for _, s := range x.takeDirty() {
		before := tx.changes
		x.reconcileService(s)
		if tx.changes != before {
			// The changes are not committed yet. If they never are, the next pass must make them again.
			x.dirty[s] = struct{}{}
		}
	}
	x.place() // gives tasks a node from package scheduler, and only then their addresses (schedule.go)
	x.extrasAfterPlacing()
	x.attacher.writeAttachments(p.changedNodes) // attaches nodes to the networks of their tasks (nodenetworks.go)
	return x.finish()
}

// Next returns the plan for a cluster that was not observed before, as a dry run and a simulation need it. Its cost
// grows with the size of the cluster.
func Next(snap *cluster.Snapshot, now time.Time, ids cluster.IDs) Plan {
	p := New(Options{})
	p.Reset(snap)
	return p.Next(snap, now, ids)
}

// markDue marks the slots and services whose timers have expired.
func (x *pass) markDue() {
	var lost []*node
	for {
		key, ok := x.tx.timers.due(x.tx.now)
		if !ok {
			break
		}
		s := x.services[key.service]
		switch {
		case key.service == "": // the timer of a node, which has been down for so long that its tasks are given up
			lost = append(lost, x.byNumber[key.slot])
		case s == nil: // the service is gone
		case key.slot == wholeService:
			x.dirty[s] = struct{}{}
		default:
			x.markSlot(s, key.slot)
		}
	}
	x.orphanTasksOf(lost)
}

// takeDirty returns the marked services, the oldest first, and clears the marks.
func (x *pass) takeDirty() []*service {
	if x.allocator.retryAllocation { // ports or addresses may have become free
		for s := range x.allocator.unallocatedServices {
			x.requestAllocation(s)
		}
	}
	list := slices.SortedFunc(maps.Keys(x.dirty), byAge)
	clear(x.dirty)
	return list
}

// reconcileService makes the changes that bring one service closer to its spec.
func (x *pass) reconcileService(s *service) {
	if s.obj == nil { // the service was removed
		x.removeServiceTasks(s)
		return
	}
	if s.allocationDue {
		x.allocator.allocateService(x.tx, s) // its ports and virtual IPs (ports.go, virtualips.go)
	}
	s.matchUpdate() // forgets the progress of an earlier update
	// In each marked slot, restart the task that has ended, stop the replaced one, release the held-back one and prune
	// the history (slots.go). This also tells the steps below which slots are occupied, outdated and so on.
	reconcileSlots(x.tx, s)
	switch s.mode { // a global service needs no scaling, because each node is a slot
	case replicated:
		scale(x.tx, s)
	case replicatedJob:
		scaleJob(x.tx, s)
	}
	if s.mode.job() { // a job is not updated, but runs again (job.go)
		reportJobEnd(x.tx, s)
		return
	}
	mayAdvance := x.extrasBeforeUpdate(s)
	if mayAdvance {
		advanceUpdate(x.tx, s, &x.placer)
		x.extrasAfterUpdate(s)
	}
}

// removeServiceTasks ends the tasks of a service that was removed (swarm-semantics.md, 4.2). A record stays until its
// task has stopped, whereas Swarm removes some while the tasks run.
func (x *pass) removeServiceTasks(s *service) {
	clear(s.dirty)
	s.all = false
	x.tx.timers.drop(s.id)
	if s.tasks == 0 { // the last record is gone, so the planner can forget the service
		delete(x.services, s.id)
		delete(x.pendingServices, s)
		return
	}
	d := Decision{Kind: ScaleDown, ServiceID: s.id, Reason: "the service was removed"}
	for t := range x.tx.snap.TasksOfService(s.id) {
		wasWanted := x.tx.discard(x.tx.planned(t))
		if wasWanted {
			d.Tasks = append(d.Tasks, t.ID)
		}
	}
	if len(d.Tasks) > 0 {
		x.tx.record(d)
	}
}

// place assigns nodes and addresses to the tasks that have none: the tasks created in this pass, and pending tasks
// after a change of a node, of their service, or one that frees resources. That also renews the reason that they show.
func (x *pass) place() {
	if x.retryScheduling || x.allocator.retryAllocation {
		for s := range x.pendingServices {
			x.tx.retryPending(s)
		}
		x.placer.retried = len(x.pendingServices)+len(x.attachmentTasks) > 0
		x.placer.assignAttachments(slices.Sorted(maps.Keys(x.attachmentTasks)))
	}
	x.retryScheduling, x.allocator.retryAllocation = false, false
	x.retryForMemory()
	x.placer.schedule()
}

// finish returns the plan and leaves the planner as it was observed.
func (x *pass) finish() Plan {
	plan := Plan{Changes: x.tx.list(), Decisions: x.tx.decisions}
	x.tx.revert()
	if x.placer.retried && len(plan.Changes) > 0 {
		x.retryScheduling = true // the result of the retry depends on changes that are not committed yet
	}
	x.firstPass = false
	plan.Wake = x.tx.timers.first()
	return plan
}
