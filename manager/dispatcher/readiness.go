package dispatcher

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

// Nodes run the readiness checks, and the leader tells them which responses to expect from each task. For a task of an
// update, a comparison first probes the old replicas to refresh those expectations (baselines.go). A task is open while
// its node needs this information, see [readiness.Open].

// sessionReadiness tells a node when its tasks count as ready. Only the session's writer uses it.
type sessionReadiness struct {
	s    *session
	sent map[string]sentReadiness // of the open tasks, by id

	comparisons sync.WaitGroup
	mu          sync.Mutex
	results     map[string]comparison // guarded by mu; by task id, until they are sent
}

type sentReadiness struct {
	protocol.Readiness
	about    *cluster.Service // the service from which Readiness was derived
	reviewed bool             // see review
}

// comparison is the result of probing the old replicas: what to expect of a new task, or that the task is rejected.
type comparison struct {
	expected []protocol.Expectation
	rejected bool
}

// changes returns what the node has not been sent yet, by task id. It starts the comparisons that new tasks need, which
// end with ctx.
func (r *sessionReadiness) changes(ctx context.Context, snap *cluster.Snapshot) map[string]protocol.Readiness {
	if !r.s.checksReadiness.Load() {
		return nil
	}
	r.mu.Lock()
	results := r.results
	r.results = nil
	r.mu.Unlock()
	changed, open := map[string]protocol.Readiness{}, map[string]sentReadiness{}
	for t := range snap.TasksOfNode(r.s.nodeID) {
		svc := snap.Service(t.ServiceID)
		if svc == nil || !readiness.Open(svc, t) {
			continue
		}
		before := r.sent[t.ID]
		result, compared := results[t.ID]
		if !before.reviewed && statuscode.CauseOf(t) == cluster.CauseBadResponse {
			before.reviewed = true
			r.comparisons.Go(func() { r.review(ctx, t.ID) })
		}
		survivesTimeout := readiness.SurvivesTimeout(snap, svc, t)
		if before.about == svc && !compared && survivesTimeout == before.Spared {
			open[t.ID] = before
			continue
		}
		baseline := r.s.d.baselines.forTask(snap, svc, t, r.s.d.baselines.of(snap, svc.ID))
		now, current := readiness.Of(snap, svc, t, baseline)
		if !current && before.about != nil {
			now = before.Readiness
		}
		now.Spared = survivesTimeout
		switch {
		case compared:
			now.Pending, now.Expected = false, result.expected
			now.Rejected, now.Revised = result.rejected, before.reviewed && !result.rejected
		case before.about != nil:
			now.Pending = before.Pending
		case now.Pending:
			r.comparisons.Go(func() { r.compare(ctx, snap, t) })
		}
		open[t.ID] = sentReadiness{now, svc, before.reviewed}
		if now.Timeout == before.Timeout && slices.Equal(now.Domains, before.Domains) && !compared &&
			survivesTimeout == before.Spared && now.HealthTimeout == before.HealthTimeout {
			continue
		}
		if t.NeedsIngress() || len(now.Domains)+len(now.Expected) > 0 || svc.UpdateStatus != nil || before.about != nil ||
			t.Status.Err != "" || now.HealthTimeout > 0 || now.Failover {
			changed[t.ID] = now
		}
	}
	r.sent = open
	return changed
}

// nodesToTellReadiness returns the nodes of the open tasks of a service whose labels an event has changed.
func nodesToTellReadiness(snap *cluster.Snapshot, ev cluster.Event) (ids []string) {
	before, _ := ev.Old.(*cluster.Service)
	after, _ := ev.New.(*cluster.Service)
	if before == nil || after == nil || maps.Equal(before.Spec.Labels, after.Spec.Labels) {
		return nil
	}
	for t := range snap.TasksOfService(after.ID) {
		if readiness.Open(after, t) {
			ids = append(ids, t.NodeID)
		}
	}
	return ids
}

// compare probes the old replicas, so that t, a new task of an update, is not blamed for what is broken already.
func (r *sessionReadiness) compare(ctx context.Context, snap *cluster.Snapshot, t *cluster.Task) {
	baseline, observed := r.s.d.baselines.observe(ctx, t.ServiceID, t)
	svc := snap.Service(t.ServiceID)
	expected := r.s.d.baselines.forTask(snap, svc, t, baseline).Expected(snap, t, svc.Spec.Labels)
	old := snap.Task(t.Replaces)
	replacesVersion := old != nil && old.Running() && readiness.IsOutdated(old, svc)
	unknown := replacesVersion && !observed && baseline == nil
	if unknown && !outcome.HasHealthCheck(&t.Spec) {
		r.s.d.unchecked.Store(t.ID, true)
	}
	r.send(t.ID, comparison{expected: expected})
}

// review rejects a starting task that keeps returning errors, unless something else explains them. If the old replicas
// have begun to fail too, the task first gets time to show that it is no worse.
func (r *sessionReadiness) review(ctx context.Context, taskID string) {
	revised := false
	for pause := time.Duration(0); retry.Sleep(ctx, pause); {
		pause = time.Second
		snap := r.s.d.cfg.Store.Snapshot()
		t := snap.Task(taskID)
		if t == nil || t.Status.State != swarm.TaskStateStarting {
			return
		}
		svc := snap.Service(t.ServiceID)
		keepsFailing := svc != nil && statuscode.CauseOf(t) == cluster.CauseBadResponse
		if !keepsFailing || readiness.MayLackDependency(snap, svc, time.Now()) {
			continue
		}
		excused, _ := r.s.d.baselines.observe(ctx, svc.ID, t)
		if !revised && !slices.Equal(excused, r.s.d.baselines.of(snap, svc.ID)) {
			excused = r.s.d.baselines.forTask(snap, svc, t, excused)
			r.send(taskID, comparison{expected: excused.Expected(snap, t, svc.Spec.Labels)})
			revised = true
		} else if readiness.MayReject(svc) {
			r.send(taskID, comparison{rejected: true})
			return
		}
		pause = readiness.ReconnectTime
	}
}

func (r *sessionReadiness) send(taskID string, result comparison) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.results == nil {
		r.results = map[string]comparison{}
	}
	r.results[taskID] = result
	r.s.wakeWriter()
}

// Unchecked reports whether this leader has let a task of an update start without comparing it with the old replicas,
// because a node could not be asked.
func (d *Dispatcher) Unchecked(taskID string) bool {
	_, is := d.unchecked.Load(taskID)
	return is
}
