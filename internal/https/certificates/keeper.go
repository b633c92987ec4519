package certificates

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/https/acmedns"
)

// This file is the leader's control loop for TLS certificates. Each pass stores the changes that need no network (the
// planner, plan.go), and starts a job (job.go) for each domain name that has work due with the ACME CA. A certificate
// has a Thumbprint if it is ordered by ACME.

const (
	// maxJobs is how many names are worked on at a time.
	maxJobs = 8
	// passInterval is the longest pause while there are certificates. The planner's timed work waits for it.
	passInterval = time.Minute
	// storePause follows a change that was not stored.
	storePause = time.Second
)

// Store is the part of the replicated store that a [Keeper] uses.
type Store interface {
	Snapshot() *cluster.Snapshot
	Update(ctx context.Context, build func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error)
}

// Keeper is the controller that issues and renews the cluster's certificates while its manager is the leader.
type Keeper struct {
	store  Store
	logger *slog.Logger
	wake   pacing.Signal

	// Tests replace these.
	net          network
	now          func() time.Time
	sleep        func(context.Context, time.Duration) bool
	newDNSClient func(provider string, credentials []byte) (*acmedns.Client, error)
	// poll is the pause between polls of an order, precheckInterval that between checks of a name that waits.
	poll, precheckInterval time.Duration

	// registering lets only one job at a time create the account.
	registering sync.Mutex
}

// NewKeeper returns a keeper that does nothing until Run is called.
func NewKeeper(store Store, logger *slog.Logger) *Keeper {
	return &Keeper{
		store: store, logger: logger, wake: pacing.NewSignal(), newDNSClient: newNetwork(network{}).newDNSClient,
		sleep: retry.Sleep,
		net:   newNetwork(network{}), now: time.Now, poll: 500 * time.Millisecond, precheckInterval: 15 * time.Second,
	}
}

// Observe wakes Run if the changes concern certificates. It never blocks.
func (k *Keeper) Observe(batch []cluster.Event) {
	hasDomain := func(o cluster.Object) bool {
		svc, _ := o.(*cluster.Service)
		return svc != nil && cluster.HasDomain(svc.Spec.Labels)
	}
	for _, ev := range batch {
		if hasDomain(ev.Old) || hasDomain(ev.New) || (ev.Kind == cluster.KindSecret || ev.Kind == cluster.KindCluster) &&
			k.store.Snapshot().Len(cluster.KindCertificate) > 0 {
			k.Wake()
			return
		}
	}
}

// Wake makes Run read the state again, after changes that Observe has not seen.
func (k *Keeper) Wake() { k.wake.Send() }

// Run works until ctx ends. Without domains and certificates it sleeps. awaitProxies returns when the proxies have the
// stored certificates, or after a few seconds.
func (k *Keeper) Run(ctx context.Context, awaitProxies func(context.Context)) {
	t := term{Keeper: k, awaitProxies: awaitProxies, secrets: secretCache{}, jobs: map[string]*job{}}
	t.ended = make(chan *job, maxJobs)
	var running sync.WaitGroup
	defer running.Wait()
	for ctx.Err() == nil {
		var due <-chan time.Time
		if pause, idle := t.pass(ctx, &running); !idle {
			due = time.After(pause)
		}
		select {
		case <-ctx.Done():
		case <-k.wake:
		case <-due:
		case j := <-t.ended:
			j.cancel()
			j.cancel, t.busy = nil, t.busy-1
		}
	}
}

// term is the state of one call of Run.
type term struct {
	*Keeper
	awaitProxies func(context.Context)
	secrets      secretCache
	clock        wallclock.Watch
	failing      pacing.Failure
	// jobs has the names that need a job. busy of them run, and each of these is sent to ended.
	jobs  map[string]*job
	busy  int
	ended chan *job
}

// pass stores what the planner finds, and starts the jobs that are due. It returns when the next pass is.
func (t *term) pass(ctx context.Context, running *sync.WaitGroup) (pause time.Duration, idle bool) {
	if changed, err := t.applyPlan(ctx); err != nil {
		if log, _ := t.failing.Failed(t.now(), err.Error()); log && ctx.Err() == nil {
			t.logger.Warn("certificates not stored; retrying", "err", err,
				"todo", "if this persists, run 'miniswarm doctor'")
		}
		return storePause, false
	} else if changed {
		t.failing.Recovered(t.now())
		return 0, false
	}
	snap, now := t.store.Snapshot(), t.now()
	settings := settingsOf(snap)
	for name, j := range t.jobs {
		c := snap.Certificate(name)
		switch stale := j.settings != settings; {
		case j.cancel != nil && stale:
			j.cancel()
		case j.cancel == nil && (stale || c == nil || !needsJob(c) || c.Thumbprint != j.thumbprint):
			delete(t.jobs, name)
		}
	}
	pause = passInterval
	if allDrained(snap) {
		return pause, snap.Len(cluster.KindCertificate) == 0
	}
	for c := range snap.Certificates() {
		if !needsJob(c) {
			continue
		}
		j := t.jobs[c.Name]
		if j == nil {
			j = &job{Keeper: t.Keeper, name: c.Name, thumbprint: c.Thumbprint, settings: settings,
				awaitProxies: t.awaitProxies}
			t.jobs[c.Name] = j
		}
		if j.cancel != nil {
			continue
		}
		if at := j.dueAt(c, now); at.After(now) {
			pause = min(pause, at.Sub(now))
		}
	}
	t.startJobs(ctx, snap, now, running)
	return pause, snap.Len(cluster.KindCertificate) == 0
}

// startJobs starts those that are due longest, so that names which keep failing hold up no other.
func (t *term) startJobs(ctx context.Context, snap *cluster.Snapshot, now time.Time, running *sync.WaitGroup) {
	for t.busy < maxJobs {
		var first *job
		firstAt := now
		for name, j := range t.jobs {
			if j.cancel != nil {
				continue
			}
			if at := j.dueAt(snap.Certificate(name), now); !at.After(firstAt) {
				first, firstAt = j, at
			}
		}
		if first == nil {
			return
		}
		jobCtx, cancel := context.WithCancel(ctx)
		first.cancel, t.busy = cancel, t.busy+1
		running.Go(func() {
			first.run(jobCtx)
			t.ended <- first
		})
	}
}

func (t *term) plan(snap *cluster.Snapshot) ([]cluster.Change, error) {
	now := t.now()
	return plan(snap, t.secrets, now, t.clock.Observe(now))
}

func (t *term) applyPlan(ctx context.Context) (changed bool, err error) {
	// An Update without changes would cost a round among the managers.
	if changes, err := t.plan(t.store.Snapshot()); err != nil || len(changes) == 0 {
		return false, err
	}
	_, err = t.store.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		changes, err := t.plan(snap)
		return &cluster.Txn{Time: t.now(), Changes: changes}, err
	})
	return true, err
}

// errNotStored marks an error of the store, for which the CA is not to blame.
var errNotStored = errors.New("step not stored")
