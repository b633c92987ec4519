package notify

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// This file handles the delivery and retries of alerts. A key identifies one problem across surveys (periodic checks).
// The leader stores the cluster's alerts in Raft, so that its successor neither repeats nor forgets one. Without a
// leader nothing can be stored, so each manager reports that failure from its own memory.

const (
	// interval is the time between two checks for problems.
	interval = 5 * time.Second
	// maxPause is the longest wait before a message that was refused is sent again.
	maxPause = time.Minute
	// storeTimeout ends the wait for a majority that is gone, so that its absence can be reported.
	storeTimeout = 10 * time.Second
)

// Store is the part of the replicated store that a [Reporter] needs.
type Store interface {
	Snapshot() *cluster.Snapshot
	Read(ctx context.Context) (*cluster.Snapshot, error)
	Update(ctx context.Context, build func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error)
}

// Reporter runs on every manager. It does nothing while the cluster has no [cluster.Notifier].
type Reporter struct {
	Store Store
	// Leads reports whether this manager is the leader.
	Leads func() bool
	// Survey looks for the problems of the cluster. Only the leader calls it.
	Survey func(context.Context) Survey
	// Leaderless returns a problem if this manager knows no leader.
	Leaderless func() []Problem
	// Transport is nil except in tests.
	Transport http.RoundTripper
	Logger    *slog.Logger

	stored, own tracker
	ownAlerts   []cluster.Alert
	url         string               // of the last post
	refusedAt   map[string]time.Time // the last failed post of each key that is still to be told
	pauses      retry.Pauses
	nextPost    time.Time // of those keys
	failing     pacing.Failure

	mu      sync.Mutex
	refused error // guarded by mu
}

// Run reports failures until ctx ends.
func (r *Reporter) Run(ctx context.Context) {
	for retry.Sleep(ctx, interval) {
		snap := r.Store.Snapshot()
		n := snap.Notifier()
		if n == nil {
			r.stored, r.own, r.ownAlerts, r.url = nil, nil, nil, ""
			r.setRefused(nil)
			continue
		}
		if n.URL != r.url {
			r.url, r.pauses, r.nextPost = n.URL, retry.Pauses{Min: interval, Max: maxPause}, time.Time{}
			r.refusedAt = map[string]time.Time{}
		}
		if due(n.Alerts, nil) < 0 && due(r.ownAlerts, nil) < 0 { // another leader has delivered what was refused here
			clear(r.refusedAt)
		}
		if len(r.refusedAt) == 0 {
			r.setRefused(nil)
		}
		r.reportLeaderless(ctx, snap.Cluster().ID)
		if !r.Leads() {
			r.stored = nil
			continue
		}
		if err := r.reportCluster(ctx); err != nil {
			r.Logger.Debug("alerts not stored", "err", err) // the next leader, or the next survey, continues
		}
	}
}

// Refused returns the error of the last post that failed, nil once all that failed have been accepted.
func (r *Reporter) Refused() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refused
}

func (r *Reporter) setRefused(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refused = err
}

func (r *Reporter) reportLeaderless(ctx context.Context, clusterID string) {
	if r.own == nil {
		r.own = tracker{}
	}
	alerts := r.own.next(r.ownAlerts, Survey{Problems: r.Leaderless()}, time.Now())
	r.own.settle(r.ownAlerts, alerts)
	for more := true; more; {
		alerts, more = r.postNext(ctx, alerts, clusterID)
	}
	r.ownAlerts = alerts
}

func (r *Reporter) reportCluster(ctx context.Context) error {
	if r.stored == nil {
		r.stored = tracker{}
	}
	survey := r.Survey(ctx)
	n := r.Store.Snapshot().Notifier()
	if n == nil {
		return nil
	}
	if alerts := r.stored.next(n.Alerts, survey, time.Now()); !slices.Equal(alerts, n.Alerts) {
		if err := r.replace(ctx, n.Alerts, alerts); err != nil {
			return err
		}
		r.stored.settle(n.Alerts, alerts)
	} else if due(alerts, nil) < 0 {
		return nil
	}
	for r.Leads() {
		// A linearizable read, so that a leader that was replaced without knowing it posts nothing.
		readCtx, cancel := context.WithTimeout(ctx, storeTimeout)
		snap, err := r.Store.Read(readCtx)
		cancel()
		if err != nil {
			return err
		}
		if n = snap.Notifier(); n == nil || n.URL != r.url {
			return nil
		}
		alerts, changed := r.postNext(ctx, n.Alerts, snap.Cluster().ID)
		if !changed {
			return nil
		}
		if err := r.replace(ctx, n.Alerts, alerts); err != nil {
			return err
		}
	}
	return nil
}

// replace stores alerts, unless the stored ones are no longer those that they were made from.
func (r *Reporter) replace(ctx context.Context, from, alerts []cluster.Alert) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	_, err := r.Store.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		txn := &cluster.Txn{Time: time.Now()}
		if n := snap.Notifier(); n != nil && slices.Equal(n.Alerts, from) {
			next := *n
			next.Alerts = alerts
			txn.Changes = append(txn.Changes, cluster.UpdateOf(&next))
		}
		return txn, nil
	})
	return err
}

// postNext posts the message that is due, and returns the alerts after that. A message that was refused is sent again
// only after a pause.
func (r *Reporter) postNext(
	ctx context.Context, alerts []cluster.Alert, clusterID string,
) (after []cluster.Alert, changed bool) {
	i := due(alerts, r.refusedAt)
	if i < 0 {
		return alerts, false
	}
	key := alerts[i].Key
	if _, again := r.refusedAt[key]; again && time.Now().Before(r.nextPost) {
		return alerts, false
	}
	err := Post(ctx, r.Transport, r.url, messageAbout(alerts[i], clusterID))
	now := time.Now()
	if err == nil {
		r.pauses.Reset()
		if delete(r.refusedAt, key); len(r.refusedAt) == 0 {
			r.setRefused(nil)
			r.failing.Recovered(now)
		}
		return accepted(alerts, i), true
	}
	r.setRefused(err)
	if isFinal(err) && obsolete(alerts, i, now) {
		r.Logger.Warn("notification given up", "key", key, "err", err)
		delete(r.refusedAt, key)
		return slices.Delete(slices.Clone(alerts), i, i+1), true
	}
	r.refusedAt[key], r.nextPost = now, now.Add(r.pauses.Next())
	if log, lasting := r.failing.Failed(now, ""); log && ctx.Err() == nil {
		r.Logger.Warn("notification not delivered", "since", lasting.Round(time.Second), "err", err,
			"todo", "it is sent again; check the receiver, or set another one with 'miniswarm update --notify URL'")
	}
	return alerts, false
}
