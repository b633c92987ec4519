package sim

import (
	"context"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// roleChanger promotes and demotes nodes through the Engine API of any manager, sometimes with a fault at the same
// time.
type roleChanger struct {
	w    *world
	rand *rand.Rand
}

func (m *roleChanger) run(ctx context.Context) {
	for ctx.Err() == nil {
		h := m.w.pickManager(m.rand)
		n, to := m.pickChange()
		status, answer := m.w.changeNode(ctx, h, n, func(s *swarm.NodeSpec) { s.Role = to })
		m.w.trace("%s to %s at %s: %s", n, to, h, statusText(status, answer))
		if status == http.StatusOK && m.rand.IntN(3) == 0 {
			m.failDuringChange(ctx, n)
		}
		most := 4000
		if m.w.bugs.forged != "" {
			most = 1000 // the injected bug affects role changes
		}
		_ = pause(ctx, time.Duration(100+m.rand.IntN(most))*time.Millisecond)
	}
}

// pickChange draws a node and its new role, so that there are usually three or four managers: with fewer managers a
// promotion is more likely.
func (m *roleChanger) pickChange() (*host, swarm.NodeRole) {
	var managers, workers []*host
	for _, h := range m.w.hosts {
		if h.raftID.Load() != 0 {
			managers = append(managers, h)
		} else {
			workers = append(workers, h)
		}
	}
	l := m.w.leader()
	switch {
	case len(workers) > 0 && m.rand.IntN(7) >= len(managers):
		return workers[m.rand.IntN(len(workers))], swarm.NodeRoleManager
	case l != nil && m.rand.IntN(4) == 0:
		return l.h, swarm.NodeRoleWorker
	}
	return m.w.hosts[m.rand.IntN(len(m.w.hosts))], swarm.NodeRoleWorker
}

// failDuringChange injects a fault into the changing node, or into the leader, during the change.
func (m *roleChanger) failDuringChange(ctx context.Context, n *host) {
	_ = pause(ctx, time.Duration(m.rand.IntN(1200))*time.Millisecond)
	if l := m.w.leader(); l != nil && m.rand.IntN(2) == 0 {
		n = l.h
	}
	f := fault{kind: []faultKind{kill, kill, isolate, oneWay}[m.rand.IntN(4)], host: n,
		lasts: time.Duration(200+m.rand.IntN(5000)) * time.Millisecond}
	m.w.trace("begin %s, during a role change", f)
	m.w.invariants.countFault([]*host{n}, 1)
	f.inject(ctx, m.w)
	m.w.invariants.countFault([]*host{n}, -1)
	m.w.trace("end %s", f)
}
