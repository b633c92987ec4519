package manager

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/raftstore"
)

const (
	// maxBatch is the largest number of changes in one transaction. Larger plans are committed in batches, which neither
	// delay other writers nor create a huge log entry. The orchestrator orders changes so that every prefix is safe.
	maxBatch = 2000
	// retryPause is the wait after a failed commit. A newer state ends it early, and is the usual reason of the failure.
	retryPause = 100 * time.Millisecond
	// maxIdle is the longest time between two passes. Nothing depends on it; it limits the damage of a missed wake-up.
	maxIdle = time.Minute
)

// errWatchEnded ends a loop whose events stopped because the watch lagged or the store closed. A loop that
// lagged is restarted, so runTerm gets this error only when the store has closed.
var errWatchEnded = errors.New("this manager is stopping, so it no longer schedules tasks or changes node roles")

// events is a stream of committed changes without gaps.
type events interface {
	// Events returns the channel of batches, in order. It is closed at the end of the watch.
	Events() <-chan []cluster.Event
}

// orchestratorLoop runs the orchestrator on the leader. Each pass plans changes from the current snapshot and time, and
// commits them. The next pass begins when the state changes, or at the time that the orchestrator asked for. A pass
// handles everything that was committed meanwhile, so higher load makes passes larger, not more frequent.
type orchestratorLoop struct {
	store     Store
	planner   *orchestrator.Planner
	watch     events
	observed  uint64 // log index of the last event that the planner has observed
	ids       cluster.IDs
	logger    *slog.Logger
	decisions *decisionLog
	subscribe <-chan *subscriber
	scalings  <-chan autoscale.Step // to be recorded
	recorder  recorder
	measured  measuredMemory
	confirmed func() outcome.Confirmed // may be nil
	now       func() time.Time
	// began and ended are called at the start and end of each pass; ended gets the number of planned changes.
	began         func()
	ended         func(changes int)
	observer      func([]cluster.Event) // may be nil
	commitFailure pacing.Failure
	batch         int // how many changes are committed at once, unless that is too large for the store
}

func (l *orchestratorLoop) run(ctx context.Context, start *cluster.Snapshot) error {
	l.planner.Reset(start)
	l.observed, l.batch = start.Index(), maxBatch
	timer := time.NewTimer(0)
	defer timer.Stop()
	defer l.recorder.end()
	for {
		var lookForRoom <-chan time.Time
		if l.planner.WaitsForMemory() {
			lookForRoom = time.After(memoryRetry)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-timer.C:
		case <-lookForRoom:
			if !l.measured.refresh(l.store.Snapshot()) {
				continue
			}
		case s := <-l.subscribe:
			l.recorder.subscribers = append(l.recorder.subscribers, s)
		case step := <-l.scalings:
			l.recorder.scaled(step)
		case batch, ok := <-l.watch.Events():
			if !ok {
				return errWatchEnded
			}
			l.observe(batch)
		}
		next, err := l.pass(ctx)
		if err != nil {
			return err
		}
		timer.Reset(next)
	}
}

// pass plans and commits once. It returns how long to wait for the next pass if nothing changes.
func (l *orchestratorLoop) pass(ctx context.Context) (time.Duration, error) {
	if l.confirmed != nil {
		l.planner.Confirmed = l.confirmed() // before the snapshot, which could otherwise lack an earlier crash
	}
	snap, err := l.catchUp(ctx)
	if err != nil {
		return 0, err
	}
	now := l.now()
	changes := 0
	l.began()
	defer func() { l.ended(changes) }()
	l.measured.refresh(snap)
	plan := l.recorder.plan(l.planner, snap.WithMemory(l.measured.memory), now, l.ids)
	changes = len(plan.Changes)
	l.decisions.add(plan.Decisions)
	if err := l.commit(ctx, now, plan.Changes); err != nil {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		if !cluster.Retryable(err) { // after a retryable error, the planner is about to observe a newer state
			if log, lasting := l.commitFailure.Failed(now, ""); log {
				l.logger.Warn("cannot save orchestrator's changes; retrying",
					"changes", len(plan.Changes), "since", lasting.Round(time.Second), "err", err,
					"todo", "if this persists, run 'miniswarm doctor' on this manager")
			}
		}
		return retryPause, nil
	}
	l.commitFailure.Recovered(now)
	if plan.Wake.IsZero() {
		return maxIdle, nil
	}
	return min(max(plan.Wake.Sub(now), 0), maxIdle), nil
}

// commit stores the changes in order, in batches that the store accepts.
func (l *orchestratorLoop) commit(ctx context.Context, now time.Time, changes []cluster.Change) error {
	batch := l.batch
	for len(changes) > 0 {
		n := min(len(changes), batch)
		_, err := l.store.Propose(ctx, &cluster.Txn{Time: now, Changes: changes[:n], OwnTasks: true})
		switch {
		case err == nil:
			clear(changes[:n]) // frees the memory of stored objects
			changes = changes[n:]
		case errors.Is(err, raftstore.ErrTooLarge) && n > 1:
			batch = n / 2
		default:
			return err
		}
	}
	return nil
}

// catchUp returns the newest snapshot once the planner has observed all changes in it. A planner whose indexes lag
// behind the snapshot could schedule the same replica twice.
func (l *orchestratorLoop) catchUp(ctx context.Context) (*cluster.Snapshot, error) {
	for {
		select { // first observe the events that have already arrived
		case batch, ok := <-l.watch.Events():
			if !ok {
				return nil, errWatchEnded
			}
			l.observe(batch)
			continue
		default:
		}
		snap := l.store.Snapshot()
		if lastModified(snap) <= l.observed {
			return snap, nil
		}
		for lastModified(snap) > l.observed {
			select {
			case <-ctx.Done():
				return nil, context.Cause(ctx)
			case batch, ok := <-l.watch.Events():
				if !ok {
					return nil, errWatchEnded
				}
				l.observe(batch)
			}
		}
	}
}

// lastModified returns the log index of the last change in snap.
func lastModified(snap *cluster.Snapshot) uint64 {
	var last uint64
	for _, k := range cluster.Kinds() {
		last = max(last, snap.Modified(k))
	}
	return last
}

func (l *orchestratorLoop) observe(batch []cluster.Event) {
	l.recorder.observe(batch)
	if l.observer != nil {
		l.observer(batch)
	}
	for _, ev := range batch {
		l.planner.Observe(ev)
		l.observed = max(l.observed, ev.Index)
	}
}
