package agent

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

const (
	// batchDelay is how long a changed status waits for others, to be sent together. ackLimit is how long a batch waits
	// until the previous one was acknowledged. In a large cluster, "preparing" waits longer; see onlyPreparing.
	batchDelay = 10 * time.Millisecond
	ackLimit   = 40 * time.Millisecond
)

// statusReporter keeps the latest status of every task. It sends all of them at the beginning of a session, and then
// the changes. So a status that was sent but not acknowledged when a session ended is sent again in the next session.
type statusReporter struct {
	wake           pacing.Signal // a status has changed or was acknowledged
	preparingDelay atomic.Int64  // see protocol.Welcome
	// paths returns those of a task's replica volumes. It may be nil, and is set before the reporter is used.
	paths func(taskID string) (all, written []string)

	mu     sync.Mutex                     // guards all fields below
	latest map[string]protocol.TaskStatus // by task id
	unsent map[string]bool                // ids of tasks whose latest status was not sent in this session
	acked  uint64                         // number of the last batch that the leader has stored in this session
}

func newStatusReporter() *statusReporter {
	return &statusReporter{wake: pacing.NewSignal(), latest: map[string]protocol.TaskStatus{}, unsent: map[string]bool{}}
}

// put records a new status of a task.
func (r *statusReporter) put(st protocol.TaskStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.paths != nil {
		st.ImplicitData, st.WrittenData = r.paths(st.ID)
	}
	r.latest[st.ID] = st
	r.unsent[st.ID] = true
	r.wake.Send()
}

// refreshPaths sends the statuses again whose replica volumes have changed.
func (r *statusReporter) refreshPaths() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, st := range r.latest {
		all, written := r.paths(id)
		isReported := st.ImplicitData != nil && slices.Equal(written, st.WrittenData)
		if all != nil && !isReported {
			st.ImplicitData, st.WrittenData = all, written
			r.latest[id], r.unsent[id] = st, true
			r.wake.Send()
		}
	}
}

// putKnown records a status that the leader of the present session knows.
func (r *statusReporter) putKnown(id string, st swarm.TaskStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.latest[id] = protocol.TaskStatus{ID: id, Status: st}
}

// remove forgets a task that the managers have removed.
func (r *statusReporter) remove(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.latest, id)
	delete(r.unsent, id)
}

// beginSession makes run send the status of every task.
func (r *statusReporter) beginSession() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.acked = 0
	for id := range r.latest {
		r.unsent[id] = true
	}
	r.wake.Send()
}

// ack records that the leader has stored a batch.
func (r *statusReporter) ack(seq uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.acked = max(r.acked, seq)
	r.wake.Send()
}

func (r *statusReporter) pending() (unsent int, acked uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.unsent), r.acked
}

// awaited reports whether an unsent status says that a task runs or was stopped. Routes and the next step of an
// update wait for that, so it is sent without batchDelay.
func (r *statusReporter) awaited() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.unsent {
		if state := r.latest[id].Status.State; state == swarm.TaskStateRunning || state == swarm.TaskStateShutdown {
			return true
		}
	}
	return false
}

// onlyPreparing reports whether all unsent statuses say that a task is being prepared. No decision depends on that.
// Starting is different: a job with the restart condition "none" is not repeated once it has started.
func (r *statusReporter) onlyPreparing() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.unsent {
		if state := r.latest[id].Status.State; state != swarm.TaskStateAccepted && state != swarm.TaskStatePreparing {
			return false
		}
	}
	return true
}

// waitWhile waits while a condition on the statuses holds, for limit at most. It returns false if ctx has ended.
func (r *statusReporter) waitWhile(ctx context.Context, limit time.Duration, holds func() bool) bool {
	for passed := time.After(limit); limit > 0 && holds(); {
		select {
		case <-ctx.Done():
			return false
		case <-r.wake:
		case <-passed:
			return true
		}
	}
	return true
}

// takeUnsent returns the statuses that were not sent, in the order of the task ids.
func (r *statusReporter) takeUnsent() []protocol.TaskStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make([]protocol.TaskStatus, 0, len(r.unsent))
	for _, id := range slices.Sorted(maps.Keys(r.unsent)) {
		out = append(out, r.latest[id])
	}
	clear(r.unsent)
	return out
}

// run sends batches in one session until ctx ends or send fails.
func (r *statusReporter) run(ctx context.Context, send func(protocol.FromAgent) error) error {
	var seq uint64
	for {
		if unsent, _ := r.pending(); unsent == 0 {
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-r.wake:
			}
			continue
		}
		if !r.waitWhile(ctx, time.Duration(r.preparingDelay.Load()), r.onlyPreparing) {
			return context.Cause(ctx)
		}
		if !r.awaited() && !retry.Sleep(ctx, batchDelay) {
			return context.Cause(ctx)
		}
		if !r.waitWhile(ctx, ackLimit, func() bool { _, acked := r.pending(); return acked < seq }) {
			return context.Cause(ctx)
		}
		if batch := r.takeUnsent(); len(batch) > 0 {
			seq++
			if err := send(protocol.FromAgent{Status: &protocol.Status{Seq: seq, Tasks: batch}}); err != nil {
				return err
			}
		}
	}
}
