package orchestrator

import (
	"maps"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file is the planner's main loop body. Observed changes and expired timers mark services and slots (replicas) as
// dirty, and a pass reconciles only these. Its steps write into tx, the draft of one transaction.

// pass is one call of [Planner.Next]. It finds out from the planner's marks what has to be checked, and calls the steps
// for that. A step is a function or a type that gets the draft and whatever else it uses, but never the pass.
type pass struct {
	*Planner
	tx       *draft
	slots    slotReconciler
	mover    mover
	placer   placer
	attacher attacher
}

// Next returns what is to be done at the time now. snap must be exactly the state that was observed, and ids returns
// the ids of new tasks. The planner expects to observe the committed changes of a plan before the next call. If a plan
// is not committed, or only a part of it, the next plan has the missing changes again, so a plan may be dropped.
func (p *Planner) Next(snap *cluster.Snapshot, now time.Time, ids cluster.IDs) Plan {
	if wallclock.SetBack(p.clock.now, now) {
		p.Reset(snap) // the timers were set by the old clock
	}
	p.clock.now = now
	if p.firstPass {
		p.clampOrphanTimers()
	}
	tx := newDraft(p, snap, ids)
	x := &pass{Planner: p, tx: tx, mover: mover{tx: tx}}
	x.slots = slotReconciler{tx: tx, mover: &x.mover, historyLimit: p.historyLimit}
	x.attacher = attacher{tx: tx, allocator: p.allocator, attachments: make(map[*node]map[string]string)}
	x.placer = placer{tx: tx, allocator: p.allocator, attacher: &x.attacher}

	x.markDue()
	p.allocator.allocateNetworks(tx)
	x.processNodeChanges()
	x.gatherGroups()
	for _, s := range x.takeDirty() {
		x.reconcileService(s)
	}
	x.place()
	for _, id := range slices.Sorted(maps.Keys(p.oneOffs)) {
		reconcileOneOff(tx, &x.placer, tx.task(id))
	}
	x.attacher.writeAttachments(p.changedNodes)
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
		if key.service == "" {
			lost = append(lost, x.byNumber[key.slot])
			continue
		}
		if s := x.services[key.service]; s != nil {
			if key.slot != wholeService {
				s.dirty[key.slot] = struct{}{}
			}
			x.dirty[s] = struct{}{}
		}
	}
	x.orphanTasksOf(lost)
}

// takeDirty returns the marked services, the oldest first, and clears the marks.
func (x *pass) takeDirty() []*service {
	if x.allocator.retryAllocation {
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
	before := x.tx.changes
	if s.obj == nil {
		x.removeServiceTasks(s)
	} else {
		if s.allocationDue {
			x.allocator.allocateService(x.tx, s)
		}
		s.matchUpdate()
		x.slots.reconcileSlots(s)
		switch s.mode {
		case replicated:
			scale(x.tx, s)
		case replicatedJob:
			scaleJob(x.tx, s)
		}
		switch {
		case s.mode.job():
			reportJobEnd(x.tx, s)
		case yieldsToMembers(x.tx, s, &x.placer):
			x.dirty[s] = struct{}{} // changes of the other members do not mark this service
		default:
			advanceUpdate(x.tx, s, &x.placer)
			x.mover.advanceMoves(s)
		}
	}
	if x.tx.changes != before {
		// The changes are not committed yet. If they never are, the next pass must make them again.
		x.dirty[s] = struct{}{}
	}
}

// removeServiceTasks ends the tasks of a service that was removed (swarm-semantics.md, 4.2).
func (x *pass) removeServiceTasks(s *service) {
	clear(s.dirty)
	s.all = false
	x.tx.timers.drop(s.id)
	if s.tasks == 0 {
		delete(x.services, s.id)
		delete(x.pendingServices, s)
		return
	}
	d := Decision{Kind: ScaleDown, ServiceID: s.id, Reason: "the service was removed"}
	for t := range x.tx.snap.TasksOfService(s.id) {
		if x.tx.discard(x.tx.planned(t)) {
			d.Tasks = append(d.Tasks, t.ID)
		}
	}
	if len(d.Tasks) > 0 {
		x.tx.record(d)
	}
}

// place assigns nodes and addresses to the tasks that have none: the tasks created in this pass, and pending tasks if a
// change may help them.
func (x *pass) place() {
	if x.retryScheduling || x.allocator.retryAllocation {
		for s := range x.pendingServices {
			x.tx.retryPending(s)
		}
		x.placer.retried = len(x.pendingServices)+len(x.attachmentTasks) > 0
		x.placer.assignAttachments(slices.Sorted(maps.Keys(x.attachmentTasks)))
	}
	x.retryScheduling, x.allocator.retryAllocation = false, false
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

// Explain returns the scheduler's full decision for a task: every node, every filter with its numbers, the ranking.
func (p *Planner) Explain(t *cluster.Task, now time.Time) scheduler.Decision {
	return p.accounts.Explain(t, now)
}
