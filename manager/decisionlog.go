package manager

import (
	"slices"
	"sync"

	"github.com/miniswarm/miniswarm/orchestrator"
)

// maxDecisions bounds the number of decisions kept in memory. The details of a decision are computed again on request.
const maxDecisions = 10_000

// decisionLog keeps the latest scheduling decisions of this manager's terms.
type decisionLog struct {
	mu   sync.Mutex
	ring []orchestrator.Decision // guarded by mu
	next int                     // guarded by mu; position of the next decision once the ring is full
}

func newDecisionLog() *decisionLog { return &decisionLog{} }

func (l *decisionLog) add(ds []orchestrator.Decision) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range ds {
		if len(l.ring) < maxDecisions {
			l.ring = append(l.ring, d)
			continue
		}
		l.ring[l.next] = d
		l.next = (l.next + 1) % maxDecisions
	}
}

// ofTask returns the kept decisions about a task, oldest first. The id of its service, if known, shortens the search.
func (l *decisionLog) ofTask(serviceID, taskID string) []orchestrator.Decision {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []orchestrator.Decision
	for i := range l.ring {
		d := &l.ring[(l.next+i)%len(l.ring)]
		if (serviceID == "" || d.ServiceID == "" || d.ServiceID == serviceID) && slices.Contains(d.Tasks, taskID) {
			out = append(out, *d)
		}
	}
	return out
}

// Decisions returns the decisions about a task that this manager still has in memory, oldest first.
func (m *Manager) Decisions(taskID string) []orchestrator.Decision {
	serviceID := ""
	if t := m.cfg.Store.Snapshot().Task(taskID); t != nil {
		serviceID = t.Owner()
	}
	return m.decisions.ofTask(serviceID, taskID)
}
