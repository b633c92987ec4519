package usage

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// This file estimates for the scheduler what a further replica needs, and what each node can give. It errs towards
// starting a replica: page cache is no need, free swap is room, and of several replicas the median counts.

const (
	// nodeReserve is kept free on each node. With less, it reads the engine's programs from its disk again and again.
	nodeReserve = 64 << 20
	// shimMemory is what a container costs outside its cgroup, mainly for its containerd-shim process.
	shimMemory = 4 << 20

	// startupTime is how long a replica may still be loading. Until then it counts with its service's need, and says
	// nothing about that need, unless it started within cohortTime of the oldest replica.
	startupTime, cohortTime = 5 * time.Minute, 10 * time.Second
	// warmupTime is how long the oldest replica must have run until it can lower a service's need.
	warmupTime = 30 * time.Second
	// reportPeriods is for how many periods a new leader waits for the first report of a node.
	reportPeriods = 3
)

// memoryReport has the amounts of a node's latest report. They must be from one moment, so that they add up. Unlike the
// series, it includes replicas that are starting.
type memoryReport struct {
	room  Value
	tasks []taskMemory
}

type taskMemory struct {
	id   string
	used int64
}

// addMemory replaces the node's last report.
func (h *History) addMemory(nodeID string, r Report) {
	latest := memoryReport{room: r.Node.Room, tasks: h.memory[nodeID].tasks[:0]}
	for _, t := range r.Tasks {
		if used, known := t.Use.Memory.Get(); known {
			latest.tasks = append(latest.tasks, taskMemory{t.ID, int64(max(0, used-t.Use.Cache.Or(0))) + shimMemory})
		}
	}
	h.memory[nodeID] = latest
}

// Memory returns the estimates for the scheduler, nil if there are none. Its cost grows with the number of replicas.
func (h *History) Memory(snap *cluster.Snapshot, now time.Time) *cluster.Memory {
	m := &cluster.Memory{Nodes: map[string]int64{}, Services: h.estimateNeeds(snap, now), Tasks: map[string]int64{}}
	if h.awaitsReports(snap, now) {
		for t := range snap.Tasks() {
			isEarlierReplica := t.Running() && t.JobIteration == nil && t.AppliedAt.Before(h.began)
			if isEarlierReplica && isReady(snap.Node(t.NodeID)) {
				m.Services[t.ServiceID] = cluster.Unmeasured
			}
		}
	}
	if len(m.Services) == 0 {
		return nil
	}
	for n := range snap.Nodes() {
		report, reported := h.memory[n.ID]
		if size := n.Description.Resources.MemoryBytes; !reported && size > 0 {
			m.Nodes[n.ID] = size / 2 // it has just joined or returned, and gets tasks before its first report
		}
		all := int64(report.room.Or(0)) - nodeReserve
		for _, sample := range report.tasks {
			all += sample.used // a task that has ended since leaves room
			t := snap.Task(sample.id)
			if t == nil || t.NodeID != n.ID {
				continue
			}
			m.Tasks[t.ID] = sample.used
			if isStarting(t, now) && m.Need(t) != cluster.Unmeasured {
				m.Tasks[t.ID] = max(sample.used, m.Need(t))
			}
		}
		if report.room.Known() {
			m.Nodes[n.ID] = max(0, all)
		}
	}
	return m
}

func isStarting(t *cluster.Task, now time.Time) bool {
	return t.Wanted() && (!t.Running() || now.Sub(t.AppliedAt) < startupTime)
}

// awaitsReports reports whether a new leader has yet to hear from a node. It would overrate that node's room, and
// underrate the needs of its replicas.
func (h *History) awaitsReports(snap *cluster.Snapshot, now time.Time) bool {
	if now.Sub(h.began) >= reportPeriods*h.period {
		return false
	}
	for n := range snap.Nodes() {
		if _, reported := h.memory[n.ID]; !reported && isReady(n) {
			return true
		}
	}
	return false
}

func isReady(n *cluster.Node) bool { return n != nil && n.Status.State == swarm.NodeStateReady }

// replicaMemory is the use of a replica that has run for some time.
type replicaMemory struct {
	age  time.Duration
	used int64
}

// estimateNeeds returns the need of each service that has one.
func (h *History) estimateNeeds(snap *cluster.Snapshot, now time.Time) map[string]int64 {
	running := map[string][]replicaMemory{}
	for nodeID, report := range h.memory {
		for _, sample := range report.tasks {
			if t := snap.Task(sample.id); t != nil && t.Running() && t.NodeID == nodeID {
				running[t.ServiceID] = append(running[t.ServiceID], replicaMemory{now.Sub(t.AppliedAt), sample.used})
			}
		}
	}
	needs := map[string]int64{}
	for s := range snap.Services() {
		if s.JobStatus != nil {
			continue // one task of a job says little about the next
		}
		need, isWarm := typicalUse(running[s.ID])
		earlier, isKnown := h.needs[s.ID]
		switch {
		case isWarm:
		case isKnown && earlier != cluster.Unmeasured:
			need = max(need, earlier)
		case waitsForMemory(snap, s): // an earlier leader knew the need, as before a power failure
			need = cluster.Unmeasured
		}
		if need > 0 {
			needs[s.ID] = need
		}
	}
	return needs
}

// typicalUse returns the median use of the replicas that have come furthest, and whether they are past warmupTime.
func typicalUse(replicas []replicaMemory) (used int64, isWarm bool) {
	if len(replicas) == 0 {
		return 0, false
	}
	oldest := slices.MaxFunc(replicas, func(a, b replicaMemory) int { return cmp.Compare(a.age, b.age) }).age
	replicas = slices.DeleteFunc(replicas, func(r replicaMemory) bool {
		return r.age < min(startupTime, oldest-cohortTime)
	})
	slices.SortFunc(replicas, func(a, b replicaMemory) int { return cmp.Compare(a.used, b.used) })
	return replicas[(len(replicas)-1)/2].used, oldest >= warmupTime
}

func waitsForMemory(snap *cluster.Snapshot, s *cluster.Service) bool {
	for t := range snap.TasksOfService(s.ID) {
		if t.Wanted() && statuscode.CauseOf(t) == cluster.CauseNoMemory {
			return true
		}
	}
	return false
}
