package explain

import (
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// Index is an incrementally updated cache for the compact text of "service explain" (a summary), which would otherwise
// read all tasks of a large cluster. It holds the scheduler's accounts: the tasks and reserved resources of each node.
// It is safe for concurrent use.
type Index struct {
	mu       sync.Mutex
	accounts *scheduler.Accounts // guarded by mu
	current  map[string]int      // guarded by mu; the number of current tasks, by service id
	index    uint64              // guarded by mu; the log index of the last change
}

// NewIndex returns the index of a snapshot.
func NewIndex(snap *cluster.Snapshot) *Index {
	x := &Index{accounts: scheduler.FromSnapshot(snap), current: map[string]int{}, index: snap.Index()}
	for t := range snap.Tasks() {
		x.count(t, 1)
	}
	return x
}

func (x *Index) count(t *cluster.Task, delta int) {
	if t != nil && isCurrent(t) {
		if x.current[t.ServiceID] += delta; x.current[t.ServiceID] == 0 {
			delete(x.current, t.ServiceID)
		}
	}
}

// Observe applies the next committed changes to the index.
func (x *Index) Observe(events []cluster.Event) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, ev := range events {
		switch x.index = ev.Index; {
		case ev.Kind == cluster.KindTask:
			old, _ := ev.Old.(*cluster.Task)
			next, _ := ev.New.(*cluster.Task)
			x.accounts.SetTask(old, next)
			x.count(next, 1)
			x.count(old, -1)
		case ev.Kind == cluster.KindNode && ev.New == nil:
			x.accounts.RemoveNode(ev.ID())
		case ev.Kind == cluster.KindNode:
			x.accounts.SetNode(ev.New.(*cluster.Node))
		case ev.Kind == cluster.KindNetwork && ev.New == nil:
			x.accounts.RemoveNetwork(ev.ID())
		case ev.Kind == cluster.KindNetwork:
			x.accounts.SetNetwork(ev.New.(*cluster.Network))
		case ev.Kind == cluster.KindCluster && ev.New != nil:
			x.accounts.SetCluster(ev.New.(*cluster.Cluster))
		}
	}
}

// Summary is [Explainer.Summary]. It reads all tasks only if x is nil or lacks changes of the snapshot. An index that
// is ahead does no harm, because a summary takes no task out of the accounts.
func (x *Index) Summary(
	snap *cluster.Snapshot, decisions func(taskID string) []orchestrator.Decision, svc *cluster.Service, limit int,
) string {
	if x == nil || !x.covers(snap) {
		return New(snap, decisions, time.Now()).Summary(svc, limit)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	e := Explainer{snap: snap, decisions: decisions, accounts: x.accounts, current: x.current, now: time.Now()}
	return e.Summary(svc, limit)
}

func (x *Index) covers(snap *cluster.Snapshot) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.index >= max(snap.Modified(cluster.KindTask), snap.Modified(cluster.KindNode),
		snap.Modified(cluster.KindNetwork), snap.Modified(cluster.KindCluster))
}
