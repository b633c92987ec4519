package orchestrator

import (
	"maps"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/scheduler"
)

// pass is the state of one call of [Planner.Next]. Its methods are the steps of the pass, in the order in which Next
// calls them. What the steps change, they change through edits.
type pass struct {
	*Planner
	edits
	ids cluster.IDs

	// attachments has the nodes whose attachments the pass has looked at, as they will be: network id to address.
	attachments map[*node]map[string]string
	// groups has the tasks that need a node, by service.
	groups map[*service]*taskGroup
	// retried is set when the pass tries again to schedule tasks that were pending.
	retried bool
	// movesCanceled is the last service whose moves the pass has canceled.
	movesCanceled *service

	idBatch   []string        // ids for new tasks, see nextID
	slotTasks []*cluster.Task // a buffer of reconcileSlot
}

// Next returns what is to be done at the time now. snap must be exactly the state that was observed, and ids returns
// the ids of new tasks. The planner expects to observe the committed changes of a plan before the next call. If a plan
// is not committed, or only a part of it, the next plan has the missing changes again, so a plan may be dropped.
func (p *Planner) Next(snap *cluster.Snapshot, now time.Time, ids cluster.IDs) Plan {
	x := &pass{
		Planner:     p,
		edits:       newEdits(p, snap, now),
		ids:         ids,
		attachments: make(map[*node]map[string]string),
		groups:      make(map[*service]*taskGroup),
	}
	x.markDue()
	x.allocateNetworks()
	x.processNodeChanges()
	for _, s := range x.takeDirty() {
		x.reconcileService(s)
	}
	x.schedule()
	x.writeAttachments()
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
		key, ok := x.timers.due(x.now)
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
	if x.retryAllocation {
		for s := range x.unallocatedServices {
			x.requestAllocation(s)
		}
	}
	list := slices.SortedFunc(maps.Keys(x.dirty), byAge)
	clear(x.dirty)
	return list
}

// reconcileService makes the changes that bring one service closer to its spec.
func (x *pass) reconcileService(s *service) {
	before := x.changes
	switch {
	case s.obj == nil:
		x.removeServiceTasks(s)
	default:
		if s.allocationDue {
			x.allocateService(s)
		}
		s.matchUpdate()
		x.reconcileSlots(s)
		switch s.mode {
		case replicated:
			x.scale(s)
		case replicatedJob:
			x.scaleJob(s)
		}
		if s.mode.job() {
			x.reportJobEnd(s)
		} else {
			x.advanceUpdate(s)
			x.advanceMoves(s)
		}
	}
	if x.changes != before {
		// The changes are not committed yet. If they never are, the next pass must make them again.
		x.dirty[s] = struct{}{}
	}
}

// removeServiceTasks ends the tasks of a service that was removed (swarm-semantics.md, 4.2).
func (x *pass) removeServiceTasks(s *service) {
	clear(s.dirty)
	s.all = false
	x.timers.drop(s.id)
	if s.tasks == 0 {
		delete(x.services, s.id)
		delete(x.pendingServices, s)
		return
	}
	d := Decision{Kind: ScaleDown, ServiceID: s.id, Reason: "the service was removed"}
	for t := range x.snap.TasksOfService(s.id) {
		if x.discard(x.planned(t)) {
			d.Tasks = append(d.Tasks, t.ID)
		}
	}
	if len(d.Tasks) > 0 {
		x.record(d)
	}
}

// finish returns the plan and leaves the planner as it was observed.
func (x *pass) finish() Plan {
	plan := Plan{Changes: x.list(), Decisions: x.decisions}
	x.revert()
	if x.retried && len(plan.Changes) > 0 {
		x.retryScheduling = true // the result of the retry depends on changes that are not committed yet
	}
	x.firstPass = false
	plan.Wake = x.timers.first()
	return plan
}

// Explain returns the scheduler's full decision for a task: every node, every filter with its numbers, the ranking.
func (p *Planner) Explain(t *cluster.Task, now time.Time) scheduler.Decision {
	return p.accounts.Explain(t, now)
}
