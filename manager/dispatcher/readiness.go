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

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/service/readiness"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// compareTimeout is how long the running replicas may take to show what they do, all together. If they hang, an update
// that repairs them loses that much for each new task.
const compareTimeout = 12 * time.Second

// sessionReadiness tells a node when its tasks count as working. Only the session's writer uses it.
type sessionReadiness struct {
	s    *session
	sent map[string]sentReadiness // of the open tasks, by id

	comparisons sync.WaitGroup
	mu          sync.Mutex
	results     map[string][]protocol.Expectation // guarded by mu; by task id, until they are sent
}

type sentReadiness struct {
	protocol.Readiness
	about *cluster.Service // from which it was derived
}

// changes returns what the node has not been sent yet, by task id. It starts the comparisons that new tasks need, which
// end with ctx.
func (r *sessionReadiness) changes(ctx context.Context, snap *cluster.Snapshot) map[string]protocol.Readiness {
	if !r.s.checksReadiness.Load() {
		noteUncheckedTasks(r.s.d, snap, r.s.nodeID)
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
		expected, compared := results[t.ID]
		spared := readiness.Spared(snap, svc, t)
		if before.about == svc && !compared && spared == before.Spared {
			open[t.ID] = before
			continue
		}
		now, current := readiness.Of(snap, svc, t)
		if !current {
			now = before.Readiness
			if cluster.Before(t.Status.State, swarm.TaskStateReady) { // a paused update restarts replicas as they were
				now.HealthTimeout = readiness.HealthTimeout(snap, svc)
			}
		}
		switch now.Spared = spared; {
		case before.about != nil:
			now.Pending, now.Expected = before.Pending && !compared, expected
		case now.Pending:
			r.comparisons.Go(func() { r.compare(ctx, snap, t, now.Rollback) })
		}
		open[t.ID] = sentReadiness{now, svc}
		if now.Timeout == before.Timeout && slices.Equal(now.Domains, before.Domains) && !compared &&
			spared == before.Spared && now.HealthTimeout == before.HealthTimeout {
			continue
		}
		mayServe := t.NeedsIngress() || len(t.NetworksAttachments) > 0 && volumeplace.First(t.Spec.ContainerSpec) != ""
		if mayServe || len(now.Domains) > 0 || svc.UpdateStatus != nil || before.about != nil || t.Status.Err != "" ||
			now.HealthTimeout > 0 {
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

func (r *sessionReadiness) compare(ctx context.Context, snap *cluster.Snapshot, t *cluster.Task, rollback bool) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	expected, unchecked := readiness.Compare(snap, t, replicaNodes{ctx, r.s.d})
	if len(expected) > 0 && expected[0].Exposed && !r.s.checksExposed.Load() {
		expected, unchecked = nil, true // the node would also wait for ports that the new image has given up
	}
	if unchecked && !rollback {
		r.s.d.unchecked.Store(t.ID, true)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.results == nil {
		r.results = map[string][]protocol.Expectation{}
	}
	r.results[t.ID] = expected
	r.s.wakeWriter()
}

// readinessLevel is the feature level from which every node checks the new tasks of updates.
const readinessLevel cluster.FeatureLevel = 4

// noteUncheckedTasks notes the new tasks of updates on a node whose release checks none.
func noteUncheckedTasks(d *Dispatcher, snap *cluster.Snapshot, nodeID string) {
	if n := snap.Node(nodeID); n == nil || n.FeatureLevel() >= readinessLevel {
		return
	}
	for t := range snap.TasksOfNode(nodeID) {
		if svc := snap.Service(t.ServiceID); svc != nil && t.Replaces != "" && readiness.Open(svc, t) {
			if r, _ := readiness.Of(snap, svc, t); r.Pending && !r.Rollback {
				d.unchecked.Store(t.ID, true)
			}
		}
	}
}

// Unchecked reports whether this leader has let a task of an update start without comparing it with the old replicas,
// because a node could not be asked.
func (d *Dispatcher) Unchecked(taskID string) bool {
	_, is := d.unchecked.Load(taskID)
	return is
}

// replicaNodes implements [readiness.Replicas] for one comparison, which ends with ctx.
type replicaNodes struct {
	ctx context.Context
	d   *Dispatcher
}

func (n replicaNodes) Responses(t *cluster.Task, at []protocol.Target) ([]protocol.Response, error) {
	return askReplica[protocol.Response](n.ctx, n.d, t, http.MethodPost, at)
}

func (n replicaNodes) Exposed(t *cluster.Task) ([]protocol.Expectation, error) {
	return askReplica[protocol.Expectation](n.ctx, n.d, t, http.MethodGet, nil)
}

// askReplica returns what the node of a task says about it. Nodes of earlier releases do not tell.
func askReplica[T any](
	ctx context.Context, d *Dispatcher, t *cluster.Task, method string, at []protocol.Target,
) (responses []T, err error) {
	defer func() {
		if err != nil {
			d.cfg.Logger.Info("cannot ask old replica", "task", t.ID, "err", err)
		}
	}()
	d.awaitFirstSession(ctx, t.NodeID)
	d.mu.Lock()
	s := d.sessions[t.NodeID]
	d.mu.Unlock()
	if s == nil || !s.checksReadiness.Load() {
		return nil, fmt.Errorf("node %s is not connected, or runs an earlier version", t.NodeID)
	}
	return nodecall.Ask[[]T](ctx, d.Dial, t.NodeID, method, protocol.PathReadiness+t.ID, at)
}
