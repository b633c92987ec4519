package orchestrator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/scheduler"
)

// A replicated store is a group of services, its members, such as etcd1, etcd2 and etcd3 (package members). They are
// updated by taking turns, so that the store keeps its quorum: a member has the turn when its update may advance. The
// turn is derived from the stored tasks, so it needs no waiting CLI command and survives a change of leader. A member
// Serves if it listens and is ready. It is Changing until its new container has proved itself, and Outgoing is its
// running task while the replacement is being prepared.

// memberIndex has the services that may be members, by stack.
type memberIndex map[string]*stackMembers

type stackMembers struct {
	services map[string]*cluster.Service
	// stores and forming cache [members.Find] and [members.Forming]. They are nil after a change of a spec.
	stores, forming members.Stores
}

func stackOf(s *cluster.Service) string { return s.Spec.Labels[cluster.LabelStack] }

func (ix memberIndex) setService(old, new *cluster.Service) {
	if old != nil && new != nil && old.SpecVersion == new.SpecVersion {
		return
	}
	if old != nil && ix[stackOf(old)] != nil {
		services := ix[stackOf(old)].services
		delete(services, old.ID)
		ix[stackOf(old)] = &stackMembers{services: services}
		if len(services) == 0 {
			delete(ix, stackOf(old))
		}
	}
	if new != nil && members.Possible(&new.Spec) {
		services := make(map[string]*cluster.Service)
		if stack := ix[stackOf(new)]; stack != nil {
			services = stack.services
		}
		services[new.ID] = new
		ix[stackOf(new)] = &stackMembers{services: services}
	}
}

// of returns the stores of the stack of a service that may be a member.
func (ix memberIndex) of(s *service) stackMembers {
	stack := ix[stackOf(s.obj)]
	if stack == nil || stack.services[s.id] == nil {
		return stackMembers{}
	}
	if stack.stores == nil {
		stack.stores = members.Find(maps.Values(stack.services))
		stack.forming = members.Forming(maps.Values(stack.services))
	}
	return *stack
}

// yieldsToMembers reports whether the other members of a store keep the service's update from advancing.
func yieldsToMembers(tx *draft, s *service, pc *placer) bool {
	if paused(s.obj) || s.outdated.Len()+s.dueToStop.Len()+len(s.failures) == 0 {
		return false
	}
	store := observeStore(tx, s)
	if len(store) < 2 || wallclock.Future(s.updateStarted, tx.now) || len(s.failures) > 0 {
		return false
	}
	if g := tx.groups[s]; g != nil && len(g.tasks) > 0 {
		return true // the turn follows from stored tasks, and this pass has restarted the member
	}
	if !store.Member(s.id).Serves && !recovers(tx, s) {
		return false // the member is down, and the update may fix it
	}
	began := cmp.Or(s.updateStarted, tx.now)
	failed := store.Other(s.id, func(m members.Member) bool { return failedInSameRollout(tx, m, began) })
	if failed != nil && !s.rollingBack() && updateConfig(s).FailureAction != swarm.UpdateFailureActionContinue {
		// To continue after a crash would spread the version that crashes.
		giveUpTurn(tx, s, failed, statuscode.MemberFailed.Text(failed.Spec.Name), !failed.Crashed)
		return true
	}
	switch w := waitForTurn(tx, s, store, began); {
	case w == nil:
		return false
	case w.Expired(tx.now):
		giveUpTurn(tx, s, w.For, statuscode.MemberLate.Text(w.For.Spec.Name, w.Problem), true)
	default:
		wakeForStore(tx, s, store, w.Deadline)
		writeUpdateStatus(tx, s, pc, openRetries{}, w.String())
	}
	return true
}

// observeStore returns the state of the service's store, including the stops that this pass has decided.
func observeStore(tx *draft, s *service) members.Store {
	store := members.Observe(tx.snap, tx.members.of(s).stores[s.id], tx.now)
	for i, m := range store {
		if m.Outgoing == nil {
			continue
		}
		if old := tx.planned(m.Outgoing); old == nil || !old.Wanted() {
			store[i].Changing = true
		}
	}
	return store
}

// waitForTurn returns what the update of a member waits for, or nil. It is called before the new task is created, and
// again before the old task stops, because the image pull in between may take long.
func waitForTurn(tx *draft, s *service, store members.Store, began time.Time) *members.Wait {
	switch {
	case store.IsDown():
		return nil
	case s.dueToStop.Len() > 0:
		prepared := tx.snap.Task(s.handovers[s.dueToStop.Next(0)].next)
		since := slices.MaxFunc([]time.Time{began, tx.clampTime(statusTime(prepared))}, time.Time.Compare)
		return store.BeforeStop(s.id, since)
	case !store.Member(s.id).Serves: // it recovers with its old version, and keeps that while the new one is on trial
		return store.AwaitChange(s.id, began)
	}
	if w := store.BeforeStop(s.id, began); w != nil {
		return w
	}
	if m := store.Other(s.id, func(m members.Member) bool { return goesFirst(tx, m, s) }); m != nil {
		return &members.Wait{For: m}
	}
	return nil
}

// goesFirst reports whether a member is updated before s: it has begun, is down, or comes first by name.
func goesFirst(tx *draft, m members.Member, s *service) bool {
	if m.Outgoing != nil {
		return true
	}
	hasPriority := !m.Serves || m.Spec.Name < s.obj.Spec.Name
	return hasPriority && updateIsDue(tx, m)
}

// giveUpTurn pauses or rolls back the update of s because of another member. With mayContinue, the message of a paused
// update says how to resume it.
func giveUpTurn(tx *draft, s *service, other *members.Member, why string, mayContinue bool) {
	status := swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: new(cmp.Or(s.updateStarted, tx.now))}
	if s.rollingBack() {
		status.State = swarm.UpdateStateRollbackStarted
	}
	rollBack := !s.rollingBack() && updateConfig(s).FailureAction == swarm.UpdateFailureActionRollback
	why += members.DetectionNote(s.obj)
	if !rollBack && mayContinue {
		why += members.HowToContinue(other, "run 'miniswarm service update "+s.obj.Spec.Name+"'")
	}
	c := tx.editService(s)
	c.UpdateStatus = &status
	failUpdate(tx.snap, c, rollBack, why, "", tx.now)
	tx.record(Decision{Kind: Update, ServiceID: s.id, Reason: c.UpdateStatus.Message})
}

// wakeForStore checks s again when a member has proved itself, or at the limit, which may be zero.
func wakeForStore(tx *draft, s *service, store members.Store, limit time.Time) {
	for _, m := range store {
		if m.Until.After(tx.now) {
			limit = earlier(limit, m.Until)
		}
	}
	tx.timers.set(timerKey{s.id, wholeService}, limit)
}

// awaitsTurn reports whether the outdated task old belongs to a member that is to keep its version until its turn.
// After a second crash it does not, because the update may be its repair.
func awaitsTurn(tx *draft, s *service, old *cluster.Task) bool {
	if updateState(s.obj) != swarm.UpdateStateUpdating {
		return false
	}
	if len(tx.members.of(s).stores[s.id]) <= 1 {
		return false // there is no other member to wait for
	}
	crashedAgain := restartedDuringUpdate(s, old) && usesAttempt(old)
	return !crashedAgain
}

// recovers reports whether a member was restarted with its old version while it awaited its turn.
func recovers(tx *draft, s *service) bool {
	for t := range tx.snap.TasksOfService(s.id) {
		if t.Wanted() && restartedDuringUpdate(s, t) && keepsSpecOf(tx, s, t) {
			return true
		}
	}
	return false
}

func restartedDuringUpdate(s *service, t *cluster.Task) bool {
	return restarted(t) && !t.CreatedAt.Before(s.updateStarted)
}

// updateIsDue reports whether a member's update will replace its task, and has not begun to.
func updateIsDue(tx *draft, m members.Member) (due bool) {
	s := tx.services[m.ID]
	if m.Paused() || s.unallocated != "" {
		return false
	}
	for t := range tx.snap.TasksOfService(m.ID) {
		if showsUpdateBegun(tx, s, t) {
			return false
		}
		due = due || t.Wanted()
	}
	if !due {
		return false // there is no task to replace
	}
	return s.updating() || m.UpdateStatus == nil
}

// showsUpdateBegun reports whether t has the present spec, and is either wanted or an attempt of the current update.
func showsUpdateBegun(tx *draft, s *service, t *cluster.Task) bool {
	if tx.outdated(s, t) {
		return false
	}
	if t.Wanted() {
		return true
	}
	return s.updating() && s.createdByUpdate(t)
}

// failedInSameRollout reports whether a member's update has failed since another update began, or since the release
// began that is under way. An earlier failure must not stop the deployment that repairs it.
func failedInSameRollout(tx *draft, m members.Member, began time.Time) bool {
	if m.UpdateStatus != nil && statuscode.BlockingMember(m.UpdateStatus.Message) != "" {
		return false // it works, and has only given up its turn
	}
	failed := m.Paused() || statuscode.UpdateOf(m.Service).RolledBack || crashedAfterUpdate(tx, m)
	if !failed || wallclock.Future(m.UpdatedAt, tx.now) {
		return false
	}
	for r := range tx.snap.Releases() {
		if r.Stack == stackOf(m.Service) && outcome.IsUnderWay(r) {
			began = earlier(began, r.CreatedAt)
		}
	}
	return !m.UpdatedAt.Before(began)
}

// crashedAfterUpdate reports whether a member is down because a task of its last update has exited. Its status shows
// that only after this pass, and not at all if the monitor period was over.
func crashedAfterUpdate(tx *draft, m members.Member) bool {
	if !m.Crashed || m.UpdateStatus == nil || m.UpdateStatus.StartedAt == nil {
		return false
	}
	for t := range tx.snap.TasksOfService(m.ID) {
		if usesAttempt(t) && !diffSpec(t, m.Service).different && !t.CreatedAt.Before(*m.UpdateStatus.StartedAt) {
			return true
		}
	}
	return false
}

// nodesOfMembers counts the other members of the service's store by node.
func nodesOfMembers(tx *draft, s *service) map[string]int {
	if s.volume == "" && members.Declared(&s.obj.Spec) == "" {
		return nil
	}
	counts := make(map[string]int)
	for _, id := range tx.members.of(s).forming[s.id] {
		node := members.NodeOf(tx.snap, id)
		if g := tx.groups[tx.services[id]]; node == "" && g != nil && len(g.tasks) > 0 {
			node = g.tasks[0].NodeID
		}
		if id != s.id && node != "" {
			counts[node]++
		}
	}
	return counts
}

// placeApart books the best of the nodes with the fewest other members. It returns false if the nodes with the most
// are the only ones that suit.
func (pc *placer) placeApart(t *cluster.Task, counts map[string]int) (scheduler.Placement, bool) {
	avoided := slices.Sorted(maps.Keys(counts))
	for allowed := 1; len(avoided) > 0; allowed++ {
		if res := pc.placeExcept(t, avoided); len(res.Placements) > 0 {
			return res.Placements[0], true
		}
		avoided = slices.DeleteFunc(avoided, func(node string) bool { return counts[node] <= allowed })
	}
	return scheduler.Placement{}, false
}
