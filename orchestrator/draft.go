package orchestrator

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/orchestrator/internal/alloc"
	"github.com/miniswarm/miniswarm/scheduler"
)

// draft is the transaction that a pass prepares. It collects the changes and their reasons, and shows the cluster as
// these changes will make it. The steps of the pass call the draft; the draft calls no step.
//
// A step that ends a task or takes an address changes the planner's indexes too, so that later steps see the effect.
// revert takes these changes back at the end of the pass: the planner learns of a change when it is committed.
type draft struct {
	*clock
	*nodeIndex
	snap     *cluster.Snapshot
	accounts *scheduler.Accounts
	volumes  *volumeplace.Index
	members  memberIndex
	services map[string]*service

	confirmed    outcome.Confirmed
	tallies      func(serviceID string) map[uint64][]usage.Tally
	historyLimit int
	slotTasks    []*cluster.Task // a buffer of reconcileSlot

	ids     cluster.IDs
	idBatch []string // ids for new tasks, see nextID

	networkChanges []cluster.Change
	nodeChanges    []cluster.Change
	serviceCopies  map[*service]*cluster.Service // services to be written
	editedServices []*service                    // the keys of serviceCopies, in order
	patches        map[string]*patch             // stored tasks to be changed, by id
	patched        []*patch                      // the values of patches, in order
	created        []*cluster.Task
	// groups has the tasks that need a node, by service.
	groups map[*service]*taskGroup
	// groupNodes has the nodes that the pass has found for placement groups, "" if one fits nowhere.
	groupNodes map[volumeplace.GroupID]string
	// separated says, by task id, why tasks must follow their placement groups to other nodes.
	separated map[string]string
	// movesCanceled is the last service whose moves the pass has canceled.
	movesCanceled *service

	// changes counts the changes, so that a step can tell whether another step made any.
	changes   int
	decisions []Decision

	undo   []func()  // takes back changes of the planner's indexes
	booked []booking // addresses taken for uncommitted changes
}

// patch is one stored task as the pass changes it.
type patch struct {
	stored *cluster.Task
	task   *cluster.Task // as it will be
	remove bool
	// whole is set when the whole task is written, because diff cannot express the change.
	whole bool
	diff  cluster.TaskPatch
}

// booking is an address that a plan uses and that is not committed yet.
type booking struct {
	pool *alloc.IPPool
	at   uint32
}

func newDraft(p *Planner, snap *cluster.Snapshot, ids cluster.IDs) *draft {
	return &draft{
		clock:         &p.clock,
		nodeIndex:     &p.nodeIndex,
		snap:          snap,
		accounts:      p.accounts,
		volumes:       p.volumes,
		members:       p.members,
		services:      p.services,
		historyLimit:  p.historyLimit,
		confirmed:     p.Confirmed,
		tallies:       p.Tallies,
		ids:           ids,
		serviceCopies: make(map[*service]*cluster.Service),
		patches:       make(map[string]*patch),
		groups:        make(map[*service]*taskGroup),
	}
}

// planned returns a stored task as the pass has changed it so far, nil if the pass removes the task.
func (tx *draft) planned(t *cluster.Task) *cluster.Task {
	if len(tx.patches) == 0 {
		return t
	}
	if p := tx.patches[t.ID]; p != nil {
		if p.remove {
			return nil
		}
		return p.task
	}
	return t
}

// task returns the stored task with that id as the pass has changed it, nil if there is none.
func (tx *draft) task(id string) *cluster.Task {
	if id == "" {
		return nil
	}
	if t := tx.snap.Task(id); t != nil {
		return tx.planned(t)
	}
	return nil
}

// wasHeldBack reports whether a stored task was waiting for its release when the pass began.
func (tx *draft) wasHeldBack(t *cluster.Task) bool {
	if p := tx.patches[t.ID]; p != nil {
		return p.stored.DesiredState == swarm.TaskStateReady
	}
	return t.DesiredState == swarm.TaskStateReady
}

// patchOf returns the patch of a stored task with a fresh copy of the task, which the caller may edit.
func (tx *draft) patchOf(t *cluster.Task) *patch {
	p := tx.patches[t.ID]
	if p == nil {
		c := *t
		p = &patch{stored: t, task: &c}
		tx.patches[t.ID] = p
		tx.patched = append(tx.patched, p)
	} else {
		c := *p.task
		p.task = &c
	}
	tx.changes++
	return p
}

// rewrite returns a new or stored task for the caller to edit, in fields that a [cluster.TaskPatch] lacks.
func (tx *draft) rewrite(t *cluster.Task) *cluster.Task {
	if t.CreatedAt.IsZero() {
		return t
	}
	p := tx.patchOf(t)
	p.whole = true
	return p.task
}

// setDesiredState moves a task's desired state forward.
func (tx *draft) setDesiredState(t *cluster.Task, state swarm.TaskState) *cluster.Task {
	p := tx.patchOf(t)
	p.task.DesiredState, p.diff.DesiredState = state, state
	if !p.task.Wanted() {
		tx.updateAccounts(t, p.task)
	}
	return p.task
}

// setStatus sets an observed state that no agent will report.
func (tx *draft) setStatus(t *cluster.Task, state swarm.TaskState, message, err string) *cluster.Task {
	p := tx.patchOf(t)
	status := t.Status
	status.Timestamp, status.State, status.Message, status.Err = tx.now, state, message, err
	if state != t.Status.State || !cluster.Terminal(state) { // new words for an end do not change its cause
		p.task.Details = nil
	}
	p.task.Status, p.diff.Status, p.diff.Details = status, &status, p.task.Details
	if cluster.Terminal(state) != cluster.Terminal(t.Status.State) {
		tx.updateAccounts(t, p.task)
	}
	return p.task
}

// setCause adds a cause to the status that the pass has given a task. It does nothing if the status stays as stored.
func (tx *draft) setCause(t *cluster.Task, cause cluster.Cause) {
	if cause == "" {
		return
	}
	details := &cluster.StatusDetails{Cause: cause}
	if t.CreatedAt.IsZero() {
		t.Details = details
	} else if p := tx.patches[t.ID]; p != nil && p.diff.Status != nil {
		p.task.Details, p.diff.Details = details, details
	}
}

// shutdown ends a task and keeps its record. A task that has no node yet ends at once.
func (tx *draft) shutdown(t *cluster.Task) *cluster.Task {
	if t.Wanted() {
		t = tx.setDesiredState(t, swarm.TaskStateShutdown)
	}
	if cluster.Before(t.Status.State, swarm.TaskStateAssigned) {
		t = tx.setStatus(t, swarm.TaskStateShutdown, "shutdown", "")
	}
	return t
}

// discard ends a task and removes its record: now if the task has finished, otherwise as soon as it has. It reports
// whether the task was still wanted.
func (tx *draft) discard(t *cluster.Task) (wanted bool) {
	if t == nil {
		return false
	}
	wanted = t.Wanted()
	switch n := tx.nodes[t.NodeID]; {
	case finished(t), n == nil, n.obj == nil:
		tx.remove(t)
	case t.DesiredState != swarm.TaskStateRemove:
		tx.setDesiredState(t, swarm.TaskStateRemove)
	}
	return wanted
}

// finished reports whether no node has anything of the task, so that its record can be removed.
func finished(t *cluster.Task) bool {
	return cluster.Terminal(t.Status.State) || cluster.Before(t.Status.State, swarm.TaskStateAssigned)
}

// remove deletes a task's record.
func (tx *draft) remove(t *cluster.Task) {
	p := tx.patchOf(t)
	p.remove = true
	tx.updateAccounts(t, nil)
}

// updateAccounts tells the scheduler for the rest of the pass that a stored task is going to change, so that the
// resources it frees are available at once.
func (tx *draft) updateAccounts(was, is *cluster.Task) {
	if !was.Live() {
		return // it uses no resources
	}
	if is != nil && cluster.Terminal(is.Status.State) {
		is = nil // the scheduler counts a failure when it is committed, not twice
	}
	tx.accounts.SetTask(was, is)
	tx.undo = append(tx.undo, func() { tx.accounts.SetTask(is, was) })
}

// editService returns the copy of a service that the pass writes.
func (tx *draft) editService(s *service) *cluster.Service {
	c := tx.serviceCopies[s]
	if c == nil {
		copied := *s.obj
		c = &copied
		tx.serviceCopies[s] = c
		tx.editedServices = append(tx.editedServices, s)
		tx.changes++
	}
	return c
}

// endpoint returns the endpoint for new tasks of the service, nil if the service has neither ports nor virtual IPs.
func (tx *draft) endpoint(s *service) *swarm.Endpoint {
	obj := s.obj
	if c := tx.serviceCopies[s]; c != nil {
		obj = c
	}
	if ep := &obj.Endpoint; ep.Spec.Mode != "" || len(ep.Spec.Ports) > 0 || len(ep.VirtualIPs) > 0 {
		return ep
	}
	return nil
}

// bookAddress reserves a free address until the end of the pass. It returns "" if the network has none left.
func (tx *draft) bookAddress(n *network) string {
	for _, p := range n.pools {
		if cidr, at, ok := p.Allocate(); ok {
			tx.booked = append(tx.booked, booking{p, at})
			return cidr
		}
	}
	return ""
}

// bookRequestedAddr reserves the address that a user chose. It returns "" if the address is in use or not one of the
// network's.
func (tx *draft) bookRequestedAddr(n *network, addr string) (cidr string) {
	p, at, ok := n.find(addr)
	if !ok {
		return ""
	}
	if cidr = p.Take(at); cidr != "" {
		tx.booked = append(tx.booked, booking{p, at})
	}
	return cidr
}

// record adds a decision to the plan.
func (tx *draft) record(d Decision) { tx.decisions = append(tx.decisions, d) }

// recordFor adds a decision about one task. If the latest decision has the same reason, the task is added to that one,
// so that a hundred tasks that failed with one node are one line.
func (tx *draft) recordFor(kind Kind, s *service, task, reason string) {
	if k := len(tx.decisions) - 1; k >= 0 {
		if d := &tx.decisions[k]; d.Kind == kind && d.ServiceID == s.id && d.Reason == reason {
			d.Tasks = append(d.Tasks, task)
			return
		}
	}
	tx.record(Decision{Kind: kind, ServiceID: s.id, Tasks: []string{task}, Reason: reason})
}

// list returns all changes in an order in which every prefix is safe to commit, see [Plan].
func (tx *draft) list() []cluster.Change {
	n := len(tx.networkChanges) + len(tx.nodeChanges) + len(tx.editedServices) + len(tx.patched) + len(tx.created)
	if n == 0 {
		return nil
	}
	list := make([]cluster.Change, 0, n)
	list = append(list, tx.networkChanges...)
	list = append(list, tx.nodeChanges...)
	for _, s := range tx.editedServices {
		list = append(list, cluster.UpdateOf(tx.serviceCopies[s]))
	}
	for _, p := range tx.patched {
		switch {
		case p.remove:
		case p.whole:
			list = append(list, cluster.UpdateOf(p.task))
		default:
			list = append(list, cluster.PatchTask(p.stored.ID, p.diff))
		}
	}
	for _, p := range tx.patched {
		if p.remove {
			list = append(list, cluster.RemoveOf(p.stored))
		}
	}
	for _, t := range tx.created {
		list = append(list, cluster.CreateOf(t))
	}
	return list
}

// revert takes back what the pass has changed in the planner's indexes.
func (tx *draft) revert() {
	for _, f := range slices.Backward(tx.undo) {
		f()
	}
	tx.accounts.Rollback()
	for _, b := range tx.booked {
		b.pool.Release(b.at)
	}
}
