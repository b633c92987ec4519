package sim

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

const (
	// historyLimit is the cluster's task history limit.
	historyLimit = 3
	// convergenceTimeout is how long a cluster without faults may take to reach the desired state.
	convergenceTimeout = 30 * time.Second
)

// play starts a cluster, injects faults, waits until the cluster converges, and stops it.
func (w *world) play(ctx context.Context, o options) (r result) {
	size := w.random(0)
	life, end := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer func() {
		for _, h := range w.hosts {
			h.enabled.Store(false)
		}
		end()
		running.Wait()
		time.Sleep(stopDelay + time.Second) // delayed stops of earlyStopEngine
		if o.stacks {
			w.programs.wait()
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		r.trace, r.violations = strings.Join(w.lines, "\n"), w.violations
	}()
	if o.stacks {
		w.programs = newPrograms(life, w)
	}
	if err := w.build(size, o); err != nil {
		w.violation("build: %v", err)
		return r
	}
	if err := w.startHosts(life, &running); err != nil {
		w.violation("assemble: %v", err)
		return r
	}
	w.trace("%d managers and %d workers are ready; stores without TCP: %v; roles change: %v", w.managers,
		len(w.hosts)-w.managers, w.raftNetwork != nil, w.rolesChange)
	running.Go(func() { w.invariants.run(life) })
	if o.stacks {
		running.Go(func() {
			for changes := (changeTracer{}); pause(life, 100*time.Millisecond) == nil; {
				changes.trace(w, w.newestSnapshot())
			}
		})
		r.acked, r.ops = w.playStacks(ctx, o)
		return r
	}

	cl := &clients{w: w}
	op := &operator{w: w, rand: w.random(1)}
	work, rest := context.WithCancel(ctx)
	var workers sync.WaitGroup
	for i := range 3 {
		workers.Go(func() { cl.client(work, i) })
	}
	workers.Go(func() { op.run(work) })
	if w.rolesChange {
		mv := &roleChanger{w: w, rand: w.random(3)}
		workers.Go(func() { mv.run(work) })
	}
	if o.overload != nil {
		w.playOverload(o.overload)
	} else {
		w.injectFaults(ctx, w.planFaults(w.random(2), o.faults))
	}
	_ = pause(ctx, 2*time.Second)
	rest()
	workers.Wait()

	w.trace("the faults have ended")
	r.converged = w.waitAndCheck(ctx, cl, op)
	r.acked, r.ops = cl.acked+op.acked, len(cl.history)+op.ops
	r.history = cl.history
	return r
}

// waitAndCheck waits until the cluster converges, and compares its state with the acknowledged requests. It returns how
// long the cluster took.
func (w *world) waitAndCheck(ctx context.Context, cl *clients, op *operator) (took time.Duration) {
	begin := time.Now()
	if w.rolesChange {
		w.waitUntil(10*time.Second, func() bool { return w.leader() != nil })
		w.announceLeader()
	}
	for _, n := range w.hosts[w.managers:] {
		if !w.waitUntil(30*time.Second, func() bool {
			l := w.leader()
			return l != nil && op.setAvailability(ctx, l.h, n, swarm.NodeAvailabilityActive) == "done"
		}) {
			w.violation("I5: %s cannot be made active", n)
		}
	}
	ok := w.waitConverged()
	took = time.Since(begin)
	if !ok {
		return took
	}
	cl.readAll(ctx)
	w.checkAcknowledged(op)
	w.checkContainers()
	w.checkSizes()
	w.checkSameState()
	w.checkScaleUp(ctx, op)
	if w.waitConverged() {
		time.Sleep(recoveryTime + 5*time.Second) // for the checks that need a healthy cluster
	}
	return took
}

// waitConverged waits until the cluster has the desired state (I5).
func (w *world) waitConverged() bool {
	why := ""
	begin := time.Now()
	if !w.waitUntil(convergenceTimeout, func() bool { why = w.difference(); return why == "" }) {
		w.violation("I5: %s after the last fault %s", convergenceTimeout, why)
		return false
	}
	w.trace("converged after %s", time.Since(begin))
	return true
}

// difference returns the first difference from the desired state, or "".
func (w *world) difference() string {
	snap := w.leaderSnapshot()
	if snap == nil {
		return "there is no leader"
	}
	for _, h := range w.hosts {
		if h.process() == nil {
			return h.String() + " has no daemon"
		}
		if n := snap.Node(h.id()); n == nil || n.Status.State != swarm.NodeStateReady {
			return h.String() + " is not ready"
		}
	}
	if why := w.membershipDifference(snap); why != "" {
		return why
	}
	for _, g := range w.runningManagers() {
		if g.store.Snapshot().Index() < snap.Index() {
			return g.h.String() + " lags"
		}
	}
	expected := map[string]*host{}
	for s := range snap.Services() {
		running, wanted := wantedTasks(snap, s.ID)
		n := len(w.hosts)
		if s.Spec.Mode.Replicated != nil {
			n = int(*s.Spec.Mode.Replicated.Replicas)
		}
		if s.Spec.Name == inStack("migrate") {
			n = 0
		}
		if job := s.Spec.Mode.ReplicatedJob; job != nil {
			if n, want := completed(snap, s), int(*job.TotalCompletions); n != want {
				return fmt.Sprintf("job %s: %d tasks completed, want %d", s.Spec.Name, n, want)
			}
			continue
		}
		if s.Spec.TaskTemplate.ContainerSpec.Image == failingImage || s.UpdateStatus != nil &&
			s.UpdateStatus.State == swarm.UpdateStatePaused {
			continue // the final state depends on timing
		}
		if len(running) != n || len(wanted) != n {
			return fmt.Sprintf("service %s: %d tasks run, %d should run, want %d", s.Spec.Name, len(running), len(wanted), n)
		}
		if u := s.UpdateStatus; u != nil &&
			(u.State == swarm.UpdateStateUpdating || u.State == swarm.UpdateStateRollbackStarted) {
			return fmt.Sprintf("%s is %s", s.Spec.Name, u.State)
		}
		for _, t := range running {
			expected[t.ID] = w.hostOf(t.NodeID)
		}
	}
	for id, h := range expected {
		if !h.runs(id) {
			return fmt.Sprintf("%s does not run task %s", h, id)
		}
	}
	for _, h := range w.hosts {
		for _, c := range h.running() {
			t := snap.Task(c.Labels[engineclient.LabelTaskID])
			if t == nil || !t.Wanted() {
				return fmt.Sprintf("%s runs %s, which is not wanted", h, c.Name)
			}
		}
		if why := w.endpointDifference(snap, h); why != "" {
			return why
		}
	}
	return ""
}

// completed counts the slots of a job's current run that have a completed task. A slot may have several completed tasks
// if the node of the first was considered lost.
func completed(snap *cluster.Snapshot, s *cluster.Service) int {
	slots := map[int]bool{}
	for t := range snap.TasksOfService(s.ID) {
		if t.Status.State == swarm.TaskStateComplete && t.JobIteration != nil && s.JobStatus != nil &&
			t.JobIteration.Index == s.JobStatus.JobIteration.Index {
			slots[t.Slot] = true
		}
	}
	return len(slots)
}

// endpointDifference returns an error text if the routing mesh of a host does not send connections to exactly the
// running replicas of the published services.
func (w *world) endpointDifference(snap *cluster.Snapshot, h *host) string {
	have := h.mesh.backends()
	for s := range snap.Services() {
		if s.Spec.EndpointSpec == nil || len(s.Spec.EndpointSpec.Ports) == 0 {
			continue
		}
		running, _ := wantedTasks(snap, s.ID)
		for _, t := range running {
			if _, ok := have[s.ID][t.ID]; !ok {
				return fmt.Sprintf("%s has no endpoint for task %s of %s", h, t.ID, s.Spec.Name)
			}
		}
		if len(have[s.ID]) > len(running) {
			return fmt.Sprintf("%s has %d endpoints of %s, %d replicas run", h, len(have[s.ID]), s.Spec.Name, len(running))
		}
	}
	return ""
}

func (w *world) hostOf(nodeID string) *host {
	for _, h := range w.hosts {
		if h.id() == nodeID {
			return h
		}
	}
	return nil
}

func (h *host) runs(taskID string) bool {
	for _, c := range h.running() {
		if c.Labels[engineclient.LabelTaskID] == taskID {
			return true
		}
	}
	return false
}

// checkAcknowledged: the services have the state that was acknowledged to the operator (I1).
func (w *world) checkAcknowledged(op *operator) {
	l := w.requireLeader()
	if l == nil {
		return
	}
	snap := l.store.Snapshot()
	for i, b := range op.services {
		got := serviceState{}
		svc := snap.ServiceNamed(serviceName(i))
		if svc != nil {
			got = specOf(svc.Spec)
		}
		ok := got == b.acknowledged
		for _, late := range b.possible {
			ok = ok || got == late
		}
		if svc != nil && svc.UpdateStatus != nil && strings.HasPrefix(string(svc.UpdateStatus.State), "rollback") {
			ok = ok || got.exists
		}
		if !ok {
			w.violation("I1: %s is %+v; acknowledged was %+v, possible are also %+v", serviceName(i), got,
				b.acknowledged, b.possible)
		}
	}
}

// checkContainers: every container of the cluster belongs to a task, and the foreign container was not changed (I10).
func (w *world) checkContainers() {
	l := w.requireLeader()
	if l == nil {
		return
	}
	snap := l.store.Snapshot()
	for _, h := range w.hosts {
		untouched := false
		for _, c := range h.engine.Instances() {
			switch {
			case c.Name == foreignContainer:
				untouched = true
			case c.Labels[engineclient.LabelTaskID] == "":
				w.violation("I10: %s has container %s without a task id", h, c.Name)
			case snap.Task(c.Labels[engineclient.LabelTaskID]) == nil && c.Running:
				w.violation("I10: %s runs container %s, whose task is gone", h, c.Name)
			}
		}
		if !untouched {
			w.violation("I10: the foreign container on %s is gone", h)
		}
	}
}

// checkSizes: history, logs and disk usage are within their limits (I11).
func (w *world) checkSizes() {
	l := w.requireLeader()
	if l == nil {
		return
	}
	snap := l.store.Snapshot()
	bySlot := map[string]int{}
	for t := range snap.Tasks() {
		if cluster.Terminal(t.Status.State) {
			bySlot[t.ServiceID+"."+t.SlotName()]++
		}
	}
	for slot, n := range bySlot {
		if n > historyLimit+2 {
			w.violation("I11: slot %s has %d ended tasks, the limit is %d", slot, n, historyLimit)
		}
	}
	for _, g := range w.runningManagers() {
		st := g.store.Status()
		if st.LogEntries > snapshotEvery+keepEntries+200 || st.DiskBytes > 8<<20 {
			w.violation("I11: %s has %d entries in memory and %d bytes on disk", g.h, st.LogEntries, st.DiskBytes)
		}
	}
}

// checkSameState: at the end all managers have the same state (I3).
func (w *world) checkSameState() {
	same := func() bool {
		digests := map[string]bool{}
		for _, g := range w.runningManagers() {
			d, err := g.store.Snapshot().Digest()
			if err != nil {
				w.violation("I3: %v", err)
			}
			digests[d] = true
		}
		return len(digests) == 1
	}
	if !w.waitUntil(20*time.Second, same) {
		w.violation("I3: the managers do not reach the same state")
	}
}

// checkScaleUp scales a service up and checks that its running tasks continue to run (I6).
func (w *world) checkScaleUp(ctx context.Context, op *operator) {
	for i := range op.services {
		l := w.requireLeader()
		if l == nil {
			return
		}
		snap := l.store.Snapshot()
		svc := snap.ServiceNamed(serviceName(i))
		if svc == nil || svc.Spec.Mode.Replicated == nil || svc.Spec.TaskTemplate.ContainerSpec.Image == failingImage ||
			svc.UpdateStatus != nil && svc.UpdateStatus.State == swarm.UpdateStatePaused {
			continue
		}
		before, _ := wantedTasks(snap, svc.ID)
		n := uint64(len(before) + 3)
		op.change(ctx, l.h, i, func(s *swarm.ServiceSpec, want *serviceState) {
			s.Mode.Replicated.Replicas,
				want.replicas = &n, n
		})
		if !w.waitUntil(30*time.Second, func() bool {
			s := w.leaderSnapshot()
			if s == nil || s.Service(svc.ID) == nil {
				return false
			}
			running, _ := wantedTasks(s, svc.ID)
			return len(running) == int(n)
		}) {
			w.violation("I5: %s does not reach %d replicas", serviceName(i), n)
		}
		for _, t := range before {
			if !w.hostOf(t.NodeID).runs(t.ID) {
				w.violation("I6: scaling %s up ended task %s on %s", serviceName(i), t.ID, w.hostOf(t.NodeID))
			}
		}
		return
	}
}
