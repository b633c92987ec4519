package manager

import (
	"maps"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// restartCount counts the replicas that exit on their own. The store cannot tell, because it keeps a short history.
type restartCount struct {
	mu        sync.Mutex
	byService map[string]uint64 // guarded by mu
}

func (c *restartCount) observe(batch []cluster.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, ev := range batch {
		was, _ := ev.Old.(*cluster.Task)
		is, _ := ev.New.(*cluster.Task)
		switch {
		case ev.Kind == cluster.KindService && ev.New == nil:
			delete(c.byService, ev.ID())
		case was == nil, is == nil, !was.Wanted(), cluster.Terminal(was.Status.State), is.ServiceID == "":
		case is.Status.State == swarm.TaskStateFailed, is.Status.State == swarm.TaskStateRejected,
			is.Status.State == swarm.TaskStateComplete && is.JobIteration == nil && !orchestrator.Done(is):
			if c.byService == nil {
				c.byService = map[string]uint64{}
			}
			c.byService[is.ServiceID]++
		}
	}
}

// Restarts returns how many replicas have exited on their own during this manager's terms, by service id.
func (m *Manager) Restarts() map[string]uint64 {
	m.restarts.mu.Lock()
	defer m.restarts.mu.Unlock()
	return maps.Clone(m.restarts.byService)
}
