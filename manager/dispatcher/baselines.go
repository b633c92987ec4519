package dispatcher

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

// A service's baseline records how its working replicas respond on their ports and domains. The new replicas of an
// update must match it to become ready (package readiness). An observation refreshes the baseline by asking a node to
// probe a running replica.

const (
	// maxObservations is how many services are observed at a time in the background.
	maxObservations = 16
	// observationTimeout limits an observation, for which an update waits. It has time for a second replica.
	observationTimeout = replicaTimeout + 4*time.Second
	replicaTimeout     = outcome.SlowestPage + time.Second
	// observationRetry is the delay after an observation that has failed.
	observationRetry = 30 * time.Second
)

// baselines observes what the replicas of each service do, and stores that once the cluster's feature level allows it.
type baselines struct {
	d *Dispatcher

	mu       sync.Mutex
	services map[string]*observedService // by ID
}

// observedService is what this leader has seen of a service.
type observedService struct {
	// observing is a lock that is held during an observation. It is a channel so that a wait for it can be canceled. It
	// guards refreshedFor, the spec version of the update for which an observation has confirmed the baseline.
	observing    chan struct{}
	refreshedFor swarm.Version

	// The other fields are guarded by baselines.mu.
	baseline readiness.Baseline
	digest   string
	known    bool
	// earlier has the baselines of the other versions that a rollback can restore, by digest.
	earlier map[string]readiness.Baseline
	// next is when the next observation is due, or zero for never. It is reset when the service's spec version differs
	// from version, or the time of the replica's status from reported.
	version        swarm.Version
	reported, next time.Time
}

// of returns the baseline of a service, nil if it has none.
func (b *baselines) of(snap *cluster.Snapshot, serviceID string) readiness.Baseline {
	b.mu.Lock()
	defer b.mu.Unlock()
	if o := b.services[serviceID]; o != nil && o.known {
		return o.baseline
	}
	if stored := snap.Baseline(serviceID); stored != nil {
		return stored.Ports
	}
	return nil
}

// forTask returns the baseline that a task must match. That is ofService, unless it restores an earlier version.
func (b *baselines) forTask(
	snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task, ofService readiness.Baseline,
) readiness.Baseline {
	if !readiness.IsRestored(snap, svc, t) {
		return ofService
	}
	digest := readiness.Digest(&t.Spec)
	b.mu.Lock()
	defer b.mu.Unlock()
	if o := b.services[svc.ID]; o != nil && o.known {
		return readiness.Restored(o.earlier[digest], ofService)
	}
	return readiness.Restored(readiness.OfVersion(snap, svc.ID, digest), ofService)
}

// ofVersion returns the baseline of a version, nil if it has none.
func (o *observedService) ofVersion(snap *cluster.Snapshot, serviceID, digest string) readiness.Baseline {
	switch {
	case !o.known:
		return readiness.OfVersion(snap, serviceID, digest)
	case digest == o.digest:
		return o.baseline
	}
	return o.earlier[digest]
}

// set makes a version the last good one, and keeps the baselines of those that can still be restored.
func (o *observedService) set(snap *cluster.Snapshot, svc *cluster.Service, digest string, b readiness.Baseline) {
	earlier := map[string]readiness.Baseline{}
	for _, other := range readiness.Restorable(snap, svc) {
		if own := o.ofVersion(snap, svc.ID, other); other != digest && len(own) > 0 {
			earlier[other] = own
		}
	}
	o.baseline, o.digest, o.earlier, o.known = b, digest, earlier, true
}

func (b *baselines) service(id string) *observedService {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.services[id] == nil {
		b.services[id] = &observedService{observing: make(chan struct{}, 1)}
	}
	return b.services[id]
}

// observe updates the baseline of a service, and returns what an update must match now. ok is false if no replica could
// be probed. next is a new task of an update, or nil for a background observation. Once an observation has confirmed
// the baseline, the update's other unstarted tasks reuse it. A differing result, which excuses the update from what is
// broken already, is not reused: it may be transient, as when the same release restarts the database.
func (b *baselines) observe(ctx context.Context, serviceID string, next *cluster.Task) (_ readiness.Baseline, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, observationTimeout)
	defer cancel()
	o := b.service(serviceID)
	select {
	case o.observing <- struct{}{}:
		defer func() { <-o.observing }()
	case <-ctx.Done():
		return b.of(b.d.cfg.Store.Snapshot(), serviceID), false
	}
	snap := b.d.cfg.Store.Snapshot()
	svc, previous := snap.Service(serviceID), b.of(snap, serviceID)
	if svc == nil {
		return nil, false
	}
	if next != nil && o.refreshedFor == next.SpecVersion && next.Status.State != swarm.TaskStateStarting {
		return previous, true
	}
	observed, ok := readiness.Observe(snap, svc, next, replicaNodes{ctx, b.d})
	b.mu.Lock()
	defer b.mu.Unlock()
	if !ok {
		o.next = time.Now().Add(observationRetry)
		return previous, false
	}
	digest := readiness.Digest(&readiness.Observable(snap, svc, next)[0].Spec)
	// A restored version that lacks a page of the newer one has no outage.
	lastGood := previous.Allowing(o.ofVersion(snap, serviceID, digest))
	baseline, excused := lastGood.Update(observed, domain.Of(&svc.Spec))
	o.set(snap, svc, digest, baseline)
	o.refreshedFor = swarm.Version{}
	if next != nil && slices.Equal(excused, previous) {
		o.refreshedFor = next.SpecVersion
	}
	return excused, true
}

// run observes services in the background and stores the results, until ctx ends.
func (b *baselines) run(ctx context.Context) error {
	var observations errgroup.Group
	observations.SetLimit(maxObservations)
	for pacing.WaitForBeat(ctx, time.Second) {
		snap := b.d.cfg.Store.Snapshot()
		if changes := b.unstored(snap); len(changes) > 0 {
			if _, err := b.d.cfg.Store.Propose(ctx, &cluster.Txn{Time: time.Now(), Changes: changes}); err != nil {
				b.d.cfg.Logger.Debug("baselines not stored; retrying", "err", err)
			}
		}
		for svc := range snap.Services() {
			if b.takeDue(snap, svc, time.Now()) {
				observations.Go(func() error {
					b.observe(ctx, svc.ID, nil)
					return nil
				})
			}
		}
	}
	_ = observations.Wait() // no function returns an error
	return context.Cause(ctx)
}

// takeDue reports whether a service is to be observed now, and plans the next time. A program may open a port long
// after its start, so it is observed whenever its age has doubled, until the ready timeout is over.
func (b *baselines) takeDue(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) bool {
	t := readiness.Settled(snap, svc)
	if t == nil {
		return false
	}
	reported := t.ReportedAt()
	age := wallclock.Age(reported, now)
	o := b.service(svc.ID)
	b.mu.Lock()
	defer b.mu.Unlock()
	isNew := !o.reported.Equal(reported) || o.version != svc.SpecVersion
	isDue := isNew || !o.next.IsZero() && !now.Before(o.next)
	if age < cluster.ListenGrace || !isDue {
		return false
	}
	o.version, o.reported, o.next = svc.SpecVersion, reported, time.Time{}
	if age < cluster.DefaultReadyTimeout {
		o.next = now.Add(age)
	}
	return true
}

// unstored forgets removed services, and returns the changes that bring the stored baselines up to date. Background
// work must not raise the feature level.
func (b *baselines) unstored(snap *cluster.Snapshot) (changes []cluster.Change) {
	const maxChanges = 200
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.services, func(id string, _ *observedService) bool { return snap.Service(id) == nil })
	for stored := range snap.Objects(cluster.KindBaseline) {
		serviceID, digest := readiness.SplitID(stored.ObjectID())
		o := b.services[serviceID]
		isDropped := digest != "" && o != nil && o.known && o.earlier[digest] == nil
		if snap.Service(serviceID) == nil || isDropped {
			changes = append(changes, cluster.RemoveSeen(stored))
		}
	}
	for svc := range snap.Services() {
		o := b.services[svc.ID]
		if o == nil || !o.known {
			continue
		}
		for _, next := range o.storable(svc.ID) {
			switch stored := snap.Baseline(next.ID); {
			case stored == nil && len(next.Ports) > 0:
				changes = append(changes, cluster.CreateOf(next))
			case stored == nil: // there is nothing to store
			case stored.Digest != next.Digest || !slices.Equal(stored.Ports, next.Ports):
				next.Meta = stored.Meta
				changes = append(changes, cluster.UpdateOf(next))
			}
		}
	}
	return changes[:min(len(changes), maxChanges)]
}

// storable returns the baselines of the present and of earlier versions.
func (o *observedService) storable(id string) (all []*cluster.Baseline) {
	for _, digest := range slices.Sorted(maps.Keys(o.earlier)) {
		all = append(all, &cluster.Baseline{ID: readiness.EarlierID(id, digest), Ports: o.earlier[digest], Digest: digest})
	}
	return append(all, &cluster.Baseline{ID: id, Ports: o.baseline, Digest: o.digest})
}

// replicaNodes implements [readiness.Replicas] for one observation, which ends with ctx.
type replicaNodes struct {
	ctx context.Context
	d   *Dispatcher
}

func (n replicaNodes) Probe(t *cluster.Task, at []protocol.Expectation) ([]protocol.Expectation, error) {
	return askReplica[protocol.Expectation](n.ctx, n.d, t, http.MethodPost, protocol.PathProbe, at)
}

func (n replicaNodes) Exposed(t *cluster.Task) ([]protocol.Expectation, error) {
	return askReplica[protocol.Expectation](n.ctx, n.d, t, http.MethodGet, protocol.PathReadiness, nil)
}

// askReplica sends a request about a task to its node. It fails if the node's version has no readiness checks.
func askReplica[T any](
	ctx context.Context, d *Dispatcher, t *cluster.Task, method, path string, body any,
) ([]T, error) {
	ctx, cancel := context.WithTimeout(ctx, replicaTimeout)
	defer cancel()
	d.awaitFirstSession(ctx, t.NodeID)
	d.mu.Lock()
	s := d.sessions[t.NodeID]
	d.mu.Unlock()
	if s == nil || !s.checksReadiness.Load() {
		return nil, fmt.Errorf("node %s is not connected, or cannot probe replicas", t.NodeID)
	}
	responses, err := nodecall.Ask[[]T](ctx, d.Dial, t.NodeID, method, path+t.ID, body)
	if err != nil {
		d.cfg.Logger.Debug("cannot observe replica", "task", t.ID, "err", err)
		return nil, err
	}
	if now := d.cfg.Store.Snapshot().Task(t.ID); now == nil || !now.Running() {
		return nil, fmt.Errorf("task %s may have closed its ports, because it is stopping", t.ID)
	}
	return responses, nil
}
