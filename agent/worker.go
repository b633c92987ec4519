package agent

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/internal/dataplane"
	"github.com/miniswarm/miniswarm/agent/taskdb"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/stack/composehost"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/transfer/volumehost"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// The worker applies the leader's assignments: it starts a runner (runner.go), the goroutine that drives one task, for
// each new task, and tells runners about changed desired states and removals. Assignments are either incremental or a
// "complete list" of the node's tasks, which also removes every task that it omits.

// workerParts are the parts of the agent that the worker uses.
type workerParts struct {
	log      *slog.Logger
	runtime  *docker.Runtime
	node     *nodeState
	secrets  *secretStore
	attached *attachedContainers
	reporter *statusReporter
	recorder *taskdb.Recorder
	copies   *volumehost.Host // may be nil
	triggers dataplane.Triggers
	cleanup  pacing.Signal // sent when the engine may have objects that are no longer needed
}

// worker keeps one runner for every task of this node.
type worker struct {
	failures failureLog

	workerParts

	// ctx is the context of Agent.Run. Tasks outlive the session in which they were assigned.
	ctx     context.Context
	runners sync.WaitGroup
	// routes is nil on a node without a data plane.
	routes *dataplane.Syncer
	// replicas has the anonymous volumes and writable files of stacks. It may be nil.
	replicas *replicastore.Store
	compose  *composehost.Host // may be nil
	// drainLimit is the DrainLimit of the last leader's welcome.
	drainLimit atomic.Int64
	// assignmentsApplied is closed when the first complete list has been applied.
	assignmentsApplied chan struct{}

	mu    sync.Mutex         // guards all fields below
	tasks map[string]*runner // by task id
	// returning has the tasks that were assigned again while their runners were still removing the old containers.
	returning map[string]taskdb.Task
	added     chan struct{} // closed and replaced when there are more tasks
	complete  bool          // a complete list has arrived since the agent started
	ended     bool          // wait has returned: no task runs any more
}

func newWorker(parts workerParts) *worker {
	return &worker{
		workerParts:        parts,
		tasks:              map[string]*runner{},
		returning:          map[string]taskdb.Task{},
		added:              make(chan struct{}),
		assignmentsApplied: make(chan struct{}),
	}
}

// start continues with the tasks that were saved before the last restart. All tasks run until ctx ends.
func (w *worker) start(ctx context.Context, stored []taskdb.Task) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ctx = ctx
	for _, t := range stored {
		w.runLocked(t)
	}
}

// apply uses what the leader sent. It does not wait for the engine.
func (w *worker) apply(a *protocol.Assignments) {
	w.secrets.update(a)
	w.mu.Lock()
	defer w.mu.Unlock()
	routesChanged, networkRemoved := w.node.update(a)
	listed := map[string]bool{}
	added := false
	for _, t := range a.Tasks {
		listed[t.ID] = true
		r, assigned := w.tasks[t.ID], taskdb.Task{Task: t, Status: t.Status}
		if readiness, said := a.Readiness[t.ID]; said {
			assigned.Readiness = &readiness
		}
		if r != nil {
			r.noteKeptData(t)
		}
		switch {
		case r == nil:
			w.recorder.Put(assigned)
			w.runLocked(assigned)
			added = true
		case r.isRemoved():
			w.returning[t.ID] = assigned
		case r.setDesired(t):
			w.triggers.Clients.Send() // the task may take over an address
			w.save(r)
		}
	}
	if a.Complete || len(a.Readiness) > 0 {
		for id, r := range w.tasks {
			if r.setReadiness(a, id) {
				w.save(r)
			}
		}
	}
	for _, id := range a.Drained {
		if r := w.tasks[id]; r != nil {
			r.drained.Send()
		}
	}
	for _, id := range a.RemoveTasks {
		w.removeLocked(id)
	}
	if a.Complete {
		for id := range w.tasks {
			if !listed[id] {
				w.removeLocked(id)
			}
		}
		if !w.complete {
			close(w.assignmentsApplied)
		}
		w.complete = true
	}
	if a.Complete || networkRemoved {
		w.cleanup.Send()
	}
	w.wakeReplicaStore()
	if added {
		close(w.added)
		w.added = make(chan struct{})
		w.triggers.Clients.Send()
	}
	if routesChanged {
		w.triggers.Routes.Send()
	}
}

func (w *worker) removeLocked(id string) {
	delete(w.returning, id)
	if r := w.tasks[id]; r != nil {
		r.remove()
	}
}

// save records a task for the agent's next start.
func (w *worker) save(r *runner) {
	r.mu.Lock() // a goroutine that has read an earlier status must not write last
	defer r.mu.Unlock()
	w.recorder.Put(taskdb.Task{Task: r.task, Status: r.status, Readiness: r.readiness()})
}

// runLocked starts the runner of a task with what is known of it.
func (w *worker) runLocked(saved taskdb.Task) {
	t, st := saved.Task, saved.Status
	var r *runner
	log := w.log.With("task", t.ID, "service", t.ServiceAnnotations.Name)
	report := func(t *cluster.Task, st protocol.TaskStatus) {
		w.withdrawIfFailed(t, st.Status)
		revertEdits(w, t, st.Status)
		if cluster.Terminal(st.Status.State) {
			w.checkForWrites(w.ctx, r) // some programs write only when they stop
		}
		w.wakeReplicaStore()
		w.reporter.put(st)
		w.save(r)
	}
	known := *t
	known.Status, known.Details = st, nil // those of the leader may belong to an earlier status
	r = newRunner(t, st, nil, log, report)
	r.failures = &w.failures
	if volumeplace.First(t.Spec.ContainerSpec) != "" || len(t.HostData) > 0 {
		// While this node was off, the replica may have failed over to a standby copy. There must be no second writer.
		r.confirmed = w.assignmentsApplied
	}
	var err error
	if t.Attachment() {
		// An ended attachment is not stopped again: another container may have its address by now.
		r.ctl = &attachmentTask{all: w.attached, task: &known}
	} else {
		var ctl *docker.Controller
		if ctl, err = docker.NewController(w.runtime, &known); err == nil {
			ctl.Drain = func(ctx context.Context) error { return w.drainUnhealthy(ctx, r) }
			ctl.IPv6Changed = func() { r.update(func(*swarm.TaskStatus) {}) } // also for readiness and exposed ports
			ctl.MayStart = func(ctx context.Context) error { return w.checkNoneRevived(ctx, t) }
			w.awaitDisks(ctl, t)
			ctl.Stopping, ctl.IsStarting = r.showStopping, r.isStarting
			ctl.Problem = r.showProblem
			ctl.ListensUnhealthy = r.showListensUnhealthy
			if saved.Readiness != nil {
				ctl.Readiness.Set(*saved.Readiness)
			}
			w.useReplicaVolumes(r, ctl, t)
			w.tellComposeHost(ctl, t)
			r.ctl = ctl
		}
		r.stopFirst = cluster.Terminal(st.State)
	}
	w.tasks[t.ID] = r
	w.withdrawIfFailed(t, st)
	w.reporter.putKnown(t.ID, st)
	w.runners.Go(func() {
		if err != nil && !cluster.Terminal(st.State) {
			r.advance(st.State, "resolving controller failed: this node cannot run the task")
			r.fail(err)
		}
		w.copies.RememberDisks(t) // an earlier version may have started it
		if r.run(w.ctx) {
			w.removed(t.ID, r)
		}
	})
}

// removed forgets a task whose container was removed.
func (w *worker) removed(id string, r *runner) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.tasks[id] != r {
		return
	}
	delete(w.tasks, id)
	if w.routes != nil {
		w.routes.Forget(id)
	}
	w.reporter.remove(id)
	w.recorder.RemoveTask(id)
	w.cleanup.Send()
	if t, ok := w.returning[id]; ok {
		delete(w.returning, id)
		t.Readiness = r.readiness() // the leader's later messages went to r
		w.recorder.Put(t)
		w.runLocked(t)
		w.triggers.Clients.Send()
	}
}

// wait waits until all runners have ended.
func (w *worker) wait() {
	w.runners.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = true
}

// needsNetwork reports whether the node takes part in a network, or has a task on it that has not ended. After the end
// of the worker no network is needed, so that a node that leaves can remove them all.
func (w *worker) needsNetwork(networkID string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ended {
		return false
	}
	if w.node.networkIDs()[networkID] {
		return true
	}
	onNetwork := func(a swarm.NetworkAttachment) bool { return a.Network.ID == networkID }
	for _, r := range w.tasks {
		t, st := r.current()
		if !cluster.Terminal(st.State) && !r.isRemoved() && slices.ContainsFunc(t.NetworksAttachments, onNetwork) {
			return true
		}
	}
	return false
}

// runnerOf returns the runner of a task, or nil if the task is not on this node.
func (w *worker) runnerOf(taskID string) *runner {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.tasks[taskID]
}

// allRunners returns the runners of all tasks.
func (w *worker) allRunners() []*runner {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Values(w.tasks))
}

// known returns the ids of this node's tasks and networks. ok is false until a complete list has arrived.
func (w *worker) known() (tasks, networks map[string]bool, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	tasks = map[string]bool{}
	for id := range w.tasks {
		tasks[id] = true
	}
	return tasks, w.node.networkIDs(), w.complete
}

// states counts the tasks by state.
func (w *worker) states() map[swarm.TaskState]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	count := map[swarm.TaskState]int{}
	for _, r := range w.tasks {
		_, st := r.current()
		count[st.State]++
	}
	return count
}
