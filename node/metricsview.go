package node

import (
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/node/internal/checkup"
	"github.com/miniswarm/miniswarm/node/metrics"
)

// metricsView collects the current values for /metrics from the components that run on this node: the agent, the data
// plane, a manager's Raft store, and the leader's loops. Holds counts the tasks that are draining.
func (n *Node) metricsView() *metrics.View {
	state, _ := n.localState()
	v := &metrics.View{Version: n.cfg.Version, State: state}
	m := n.current()
	if m == nil {
		return v
	}
	if c := n.credentials.Current(); c != nil {
		_, v.Certificate = c.Validity()
		v.Root = checkup.RootExpiry(c.Root.PEM())
	}
	st := m.agent.Status()
	v.Agent, v.Proxy = &st, m.agent.Proxy()
	v.Total, v.Reserved = m.agent.Resources()
	if m.mesh != nil {
		stats := m.mesh.Stats()
		v.DataPlane = &stats
	}
	lm := m.manager()
	if lm == nil {
		return v
	}
	raft := lm.store.Status()
	v.Raft, v.Counters = &raft, lm.manager.Counters()
	if d := lm.manager.Dispatcher(); d != nil {
		v.Leader = &metrics.Leader{
			Snapshot: lm.store.Snapshot(),
			Passing:  lm.manager.Passing(),
			Clocks:   d.ClockOffsets(),
			Restarts: lm.manager.Restarts(),
		}
		snap := v.Leader.Snapshot
		services := slices.Collect(snap.Services())
		d.Usage(func(h *usage.History) { v.Leader.Use = h.Stats(snap, time.Now(), services) })
		v.Leader.Sessions, v.Leader.Holds = d.Load()
	}
	return v
}
