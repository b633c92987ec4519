package simulate

import (
	"cmp"
	"maps"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
)

// MeasureMemory says how many bytes each replica of the named service uses. As on real nodes, the leader learns that
// only when the replicas that are starting now have begun to run.
func (w *World) MeasureMemory(service string, bytes int64) {
	w.Schedule(w.now.Add(w.timing.Start), EventFunc(func(w *World) error {
		s := w.Snapshot().ServiceNamed(service)
		if s == nil {
			return nil
		}
		m, needs := *cmp.Or(w.Snapshot().Memory(), &cluster.Memory{}), map[string]int64{}
		maps.Copy(needs, m.Services)
		needs[s.ID], m.Services = bytes, needs
		w.state.SetMemory(&m)
		w.passDue = true
		w.Notef("a replica of %s is measured to use %s, so further ones start only where that fits; "+
			"Swarm has no such filter", service, humanize.Bytes(bytes))
		return nil
	}))
}
