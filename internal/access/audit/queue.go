package audit

import (
	"context"
	"crypto/rand"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

const (
	// pause is how long refusals and failures gather before they cost a write, and the wait after a failed write.
	pause = time.Second
	// Beyond this many waiting lines, a sender's further requests are only counted.
	waitingCarriedOut, waitingOthers = 500, 20
	overflowText                     = "further requests"
)

// Log queues one manager's audit log entries (lines) until the leader has stored them. It is safe for concurrent use.
type Log struct {
	state  func() *cluster.Snapshot
	store  func(context.Context, []*cluster.AccessEntry) error
	urgent pacing.Signal
	added  pacing.Signal

	sending sync.Mutex
	unsent  []*cluster.AccessEntry // guarded by sending; the leader may have them already, so they do not change

	mu      sync.Mutex
	waiting []*cluster.AccessEntry // guarded by mu
}

// New returns a Log. state returns this manager's own copy of the cluster, nil on other nodes. store has the leader
// [Append] lines.
func New(state func() *cluster.Snapshot, store func(context.Context, []*cluster.AccessEntry) error) *Log {
	return &Log{state: state, store: store, urgent: pacing.NewSignal(), added: pacing.NewSignal()}
}

// add queues a line, or counts it with an equal one that waits.
func (l *Log) add(e cluster.AccessEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	capacity := waitingOthers
	if carriedOut(&e) {
		capacity = waitingCarriedOut
		l.urgent.Send()
	}
	l.added.Send()
	for _, w := range l.waiting {
		if w.Who == e.Who && carriedOut(w) == carriedOut(&e) {
			capacity--
		}
	}
	if capacity <= 0 {
		if e.What = overflowText; !carriedOut(&e) {
			e.Reason = ""
		}
	}
	i := slices.IndexFunc(l.waiting, func(w *cluster.AccessEntry) bool {
		return w.Who == e.Who && w.What == e.What && w.Result == e.Result && w.Reason == e.Reason
	})
	if i < 0 {
		e.ID, e.Time = rand.Text(), time.Now()
		i, l.waiting = len(l.waiting), append(l.waiting, &e)
	}
	l.waiting[i].Count++
}

// Flush stores the lines that wait. After an error they keep waiting.
func (l *Log) Flush(ctx context.Context) error {
	l.sending.Lock()
	defer l.sending.Unlock()
	if err := l.send(ctx); err != nil {
		return err
	}
	l.mu.Lock()
	l.unsent, l.waiting = l.waiting, nil
	l.mu.Unlock()
	return l.send(ctx)
}

func (l *Log) send(ctx context.Context) error {
	for len(l.unsent) > 0 {
		n := min(len(l.unsent), waitingCarriedOut) // a request has a size limit
		if err := l.store(ctx, l.unsent[:n]); err != nil {
			return err
		}
		l.unsent = l.unsent[n:]
	}
	return nil
}

// Run stores lines until ctx ends.
func (l *Log) Run(ctx context.Context, logger *slog.Logger) {
	var failure pacing.Failure
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.added:
		}
		select {
		case <-ctx.Done():
			return
		case <-l.urgent:
		case <-time.After(pause):
		}
		err := l.Flush(ctx)
		if err == nil || ctx.Err() != nil {
			failure.Recovered(time.Now())
			continue
		}
		l.added.Send()
		if log, _ := failure.Failed(time.Now(), ""); log {
			logger.Warn("cannot store access log; retrying", "err", err,
				"todo", "if this persists, run 'miniswarm doctor' on this manager")
		}
	}
}
