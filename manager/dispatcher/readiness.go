package dispatcher

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/service/readiness"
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
		if before.about == svc && !compared {
			open[t.ID] = before
			continue
		}
		now, current := readiness.Of(svc, t)
		if !current {
			now = before.Readiness
		}
		switch {
		case before.about != nil:
			now.Pending, now.Expected = before.Pending && !compared, expected
		case now.Pending:
			r.comparisons.Go(func() { r.compare(ctx, snap, t) })
		}
		open[t.ID] = sentReadiness{now, svc}
		if now.Timeout == before.Timeout && slices.Equal(now.Domains, before.Domains) && !compared {
			continue
		}
		if len(now.Domains) > 0 || svc.UpdateStatus != nil || before.about != nil || t.Status.Err != "" {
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

func (r *sessionReadiness) compare(ctx context.Context, snap *cluster.Snapshot, t *cluster.Task) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	expected := readiness.Compare(snap, t, func(other *cluster.Task, at []protocol.Target) []protocol.Response {
		responses, err := askReplica(ctx, r.s.d, other, at)
		if err != nil {
			r.s.d.cfg.Logger.Debug("cannot ask old replica", "task", other.ID, "err", err)
		}
		return responses
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.results == nil {
		r.results = map[string][]protocol.Expectation{}
	}
	r.results[t.ID] = expected
	r.s.wakeWriter()
}

// askReplica returns what a running task does at some targets. Nodes of earlier releases do not tell.
func askReplica(
	ctx context.Context, d *Dispatcher, t *cluster.Task, at []protocol.Target,
) (responses []protocol.Response, err error) {
	d.awaitFirstSession(ctx, t.NodeID)
	d.mu.Lock()
	s := d.sessions[t.NodeID]
	d.mu.Unlock()
	if s == nil || !s.checksReadiness.Load() {
		return nil, nil
	}
	body, err := json.Marshal(at)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequest(http.MethodPost, "http://node"+protocol.PathReadiness+t.ID, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	conn, err := d.Dial(ctx, t.NodeID)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := req.Write(conn); err != nil {
		return nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxMessage)), req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("node %s answered %s", t.NodeID, resp.Status)
	}
	err = json.NewDecoder(resp.Body).Decode(&responses)
	return responses, err
}
