package cluster

import (
	"maps"
	"math"
)

// Memory is what the leader has measured of the cluster's memory, in bytes. It is never stored, but a [Snapshot] can
// carry it to the scheduler. It is immutable.
type Memory struct {
	// Nodes has what all replicas of a node can use together, by node id. A node that is missing offers all its memory.
	Nodes map[string]int64 `json:",omitempty"`
	// Services has what a further replica needs, or [Unmeasured], by service id. A service that is missing needs nothing.
	Services map[string]int64 `json:",omitempty"`
	// Tasks has what a task takes of its node, by task id. A task that is missing takes the need of its service.
	Tasks map[string]int64 `json:",omitempty"`
}

// Unmeasured is the need of a service whose further replicas wait until the leader has measured the running ones.
const Unmeasured = math.MaxInt64

// Need returns what a task needs before it has been measured itself, 0 if that is unknown. m may be nil.
func (m *Memory) Need(t *Task) int64 {
	if m == nil {
		return 0
	}
	need, r := m.Services[t.ServiceID], t.Spec.Resources
	if r == nil {
		return need
	}
	// A reservation replaces the estimate. As far as it is higher, it is for the resource filter, as in Swarm.
	if r.Reservations != nil && r.Reservations.MemoryBytes > 0 {
		if need == Unmeasured {
			return 0
		}
		need = min(need, r.Reservations.MemoryBytes)
	}
	if r.Limits != nil && r.Limits.MemoryBytes > 0 && need != Unmeasured {
		need = min(need, r.Limits.MemoryBytes)
	}
	return need
}

// Near reports whether no amount differs by more than tolerance. Either may be nil.
func (m *Memory) Near(o *Memory, tolerance int64) bool {
	if m == nil || o == nil {
		return m == o
	}
	near := func(a, b int64) bool { return max(a, b)-min(a, b) <= tolerance }
	return maps.EqualFunc(m.Nodes, o.Nodes, near) && maps.EqualFunc(m.Services, o.Services, near) &&
		maps.EqualFunc(m.Tasks, o.Tasks, near)
}

// Memory returns the measurements that the snapshot carries, nil if there are none.
func (s *Snapshot) Memory() *Memory { return s.t.memory }

// WithMemory returns the same tables with other measurements.
func (s *Snapshot) WithMemory(m *Memory) *Snapshot {
	if m == s.t.memory {
		return s
	}
	c := *s
	c.t.memory = m
	return &c
}

// SetMemory makes all later snapshots carry the measurements, as in a simulation or a recording.
func (s *State) SetMemory(m *Memory) { s.t.memory, s.snap = m, nil }
