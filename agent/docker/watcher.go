package docker

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/docker/docker/api/types/events"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

const (
	minReopen = 50 * time.Millisecond
	maxReopen = time.Second
	// recheckEvery is the period after which all controllers are woken without an event, in case the engine dropped
	// one.
	recheckEvery = time.Minute
)

// Watcher follows the engine's events for the containers of one node, and wakes the controllers that wait for them.
// A controller that is woken must inspect its container again: an event may be reported twice, and after an
// interruption of the stream all controllers are woken.
type Watcher struct {
	// Opened is called whenever the event stream has been opened: at the start, and each time the engine has come
	// back. It may be nil. Set it before Run. It must return quickly.
	Opened func()
	// Broken is called when a stream that was open has ended. It may be nil. Set it before Run.
	Broken func()
	// UnwatchedStart is called when a container starts for which no controller waits. It may be nil. Set it before Run.
	// It must not block.
	UnwatchedStart func()

	engine engineclient.Engine
	nodeID string
	log    *slog.Logger

	mu    sync.Mutex
	subs  map[string]map[*Subscription]struct{} // guarded by mu; by task id
	runs  map[string]*containerRun              // guarded by mu; by task id; of the present epoch
	epoch uint64                                // guarded by mu; 0 while the stream is interrupted
	last  uint64                                // guarded by mu; the latest epoch
}

// NewWatcher returns a watcher. It works while Run runs.
func NewWatcher(e engineclient.Engine, nodeID string, log *slog.Logger) *Watcher {
	return &Watcher{
		engine: e, nodeID: nodeID, log: log,
		subs: map[string]map[*Subscription]struct{}{}, runs: map[string]*containerRun{},
	}
}

// Subscription wakes a controller that waits for events of its container.
type Subscription struct {
	// C receives a value after one or more events.
	C <-chan struct{}

	c      chan struct{}
	w      *Watcher
	taskID string
}

// Subscribe returns a subscription for the container of a task, which need not exist yet. Close it at the end.
func (w *Watcher) Subscribe(taskID string) *Subscription {
	c := make(chan struct{}, 1)
	s := &Subscription{C: c, c: c, w: w, taskID: taskID}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.subs[taskID] == nil {
		w.subs[taskID] = map[*Subscription]struct{}{}
	}
	w.subs[taskID][s] = struct{}{}
	return s
}

// Close ends the subscription.
func (s *Subscription) Close() {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	delete(s.w.subs[s.taskID], s)
	if len(s.w.subs[s.taskID]) == 0 {
		delete(s.w.subs, s.taskID)
	}
}

// Epoch returns the number of the present uninterrupted event stream, or 0 if there is none. If the epoch has not
// changed between two moments, no event was missed, and the engine was running all the time.
func (w *Watcher) Epoch() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.epoch
}

// Run follows the event stream, and opens it again after interruptions, until ctx ends.
func (w *Watcher) Run(ctx context.Context) error {
	recheck := make(chan struct{})
	go func() {
		defer close(recheck)
		w.recheck(ctx)
	}()
	defer func() { <-recheck }()
	pauses := retry.Pauses{Min: minReopen, Max: maxReopen}
	for {
		err := w.engine.Events(ctx, engineclient.LabelNodeID, w.nodeID, func() { pauses.Reset(); w.opened() }, w.event)
		wasOpen := w.Epoch() != 0
		w.closed()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if wasOpen && w.Broken != nil {
			w.Broken()
		}
		if pauses.Last == 0 {
			w.log.Warn("engine event stream interrupted, reconnecting", "err", err,
				"todo", "if this persists, read the engine's log: 'journalctl -u docker'")
		}
		if !retry.Sleep(ctx, pauses.Next()) {
			return context.Cause(ctx)
		}
	}
}

func (w *Watcher) recheck(ctx context.Context) {
	t := time.NewTicker(recheckEvery)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			w.mu.Lock()
			w.wakeAllLocked()
			w.mu.Unlock()
		}
	}
}

func (w *Watcher) opened() {
	if w.Opened != nil {
		w.Opened()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last++
	w.epoch = w.last
	w.wakeAllLocked()
}

func (w *Watcher) closed() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.epoch = 0
	clear(w.runs)
}

func (w *Watcher) wakeAllLocked() {
	for _, subs := range w.subs {
		for s := range subs {
			pacing.Send(s.c)
		}
	}
}

func (w *Watcher) event(m events.Message) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.recordRunLocked(m)
	subs := w.subs[m.Actor.Attributes[engineclient.LabelTaskID]]
	if m.Action == events.ActionStart && len(subs) == 0 && w.UnwatchedStart != nil {
		w.UnwatchedStart()
	}
	for s := range subs {
		pacing.Send(s.c)
	}
}
