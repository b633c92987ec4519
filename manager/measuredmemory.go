package manager

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

const (
	// memoryRetry is how often the orchestrator looks for room while tasks wait for memory.
	memoryRetry = 250 * time.Millisecond
	// memoryTolerance is how far measurements may drift before they replace those that the orchestrator has.
	memoryTolerance = 1 << 20
	// memoryAgePerTask is how long measurements stay current for each task of the cluster. It keeps the time to collect
	// them at a few percent of the leader's, whatever the size of the cluster.
	memoryAgePerTask = 20 * time.Microsecond
)

// measuredMemory gives the orchestrator's passes the nodes' measurements.
type measuredMemory struct {
	// readUsage calls its argument with the metrics history of this term. It may be nil.
	readUsage func(func(*usage.History))
	memory    *cluster.Memory
	collected time.Time
}

// refresh collects the measurements, unless that was just done, and reports whether they have changed.
func (m *measuredMemory) refresh(snap *cluster.Snapshot) (changed bool) {
	if m.readUsage == nil || time.Since(m.collected) < memoryAgePerTask*time.Duration(snap.Len(cluster.KindTask)) {
		return false
	}
	m.readUsage(func(h *usage.History) {
		if latest := h.Memory(snap, time.Now()); !latest.Near(m.memory, memoryTolerance) {
			m.memory, changed = latest, true
		}
	})
	m.collected = time.Now()
	return changed
}

// measured returns the snapshot with the present measurements, if this manager leads.
func (m *Manager) measured(snap *cluster.Snapshot) *cluster.Snapshot {
	m.Usage(func(h *usage.History) { snap = snap.WithMemory(h.Memory(snap, time.Now())) })
	return snap
}
