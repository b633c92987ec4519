package usage

import (
	"maps"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// This file keeps the leader's in-memory history of metrics: one time series for each node, replica and service. Older
// samples are averaged, and nodes report less often in a large cluster, so that memory stays bounded.

// The bounds of a [History]. Together they keep it under about 70 MiB.
const (
	// Retention is how long samples are kept, and Detail how long each single one is.
	Retention = time.Hour
	Detail    = time.Minute
	// MaxSeries is the greatest number of nodes, replicas and services with a history. Further replicas and services
	// are unknown.
	MaxSeries = 50_000
	// samplesPerSecond limits what the leader receives: in a larger cluster, nodes send less often. A node counts as
	// nodeWeight samples, because it sends a message.
	samplesPerSecond, nodeWeight = 2000, 4
	// maxMeans is the number of older points that all series share. A mean covers at least minStep.
	maxMeans = 200_000
	minStep  = 10 * time.Second
)

// nextPeriod returns the time between two reports of a node. It is a second times a power of two. Every node is told of
// a change, so it gets shorter only when the cluster is clearly smaller.
func nextPeriod(period time.Duration, nodes, tasks int) time.Duration {
	periodFor := func(samples int) time.Duration {
		seconds := 1
		for seconds*samplesPerSecond < samples && seconds < 32 {
			seconds *= 2
		}
		return time.Duration(seconds) * time.Second
	}
	samples := nodeWeight*nodes + tasks
	return min(max(period, periodFor(samples)), periodFor(samples+samples/4))
}

// History has the samples that one leader has received. It is not safe for concurrent use; queries change nothing, and
// their results share nothing with it.
type History struct {
	began                  time.Time
	period                 time.Duration
	nodes, tasks, services map[string]*series
	traffic                traffic
	// memory has the latest report of each node, and needs the last estimate for each service (memory.go).
	memory map[string]memoryReport
	needs  map[string]int64
}

// NewHistory returns an empty history that begins now.
func NewHistory(now time.Time) *History {
	return &History{
		began: now, period: time.Second,
		nodes: map[string]*series{}, tasks: map[string]*series{}, services: map[string]*series{},
		memory: map[string]memoryReport{},
	}
}

// Began returns when the history began: when this manager became the leader.
func (h *History) Began() time.Time { return h.began }

// Period returns the time between two samples: a second, or more in a very large cluster.
func (h *History) Period() time.Duration { return h.period }

// MaxAge returns the age beyond which a sample says nothing about the present.
func (h *History) MaxAge() time.Duration { return 3*h.period + 7*time.Second }

// Add stores the report of a node. It ignores tasks that do not run on that node, and samples that come too often.
func (h *History) Add(snap *cluster.Snapshot, now time.Time, nodeID string, r Report) {
	h.confirmErrors(snap, now, nodeID)
	if snap.Node(nodeID) == nil || !h.add(h.nodes, nodeID, now, rowOf(r.Node)) {
		return
	}
	h.addMemory(nodeID, r)
	for _, sample := range r.Tasks {
		if t := snap.Task(sample.ID); Sampled(t) && t.NodeID == nodeID {
			if requests, known := h.traffic.ofTask(t); known {
				sample.Use = sample.Use.withRequests(requests)
			}
			h.add(h.tasks, t.ID, now, rowOf(sample.Use))
		}
	}
}

// Sampled reports whether a task is a replica whose container runs, also if it is about to stop. The task may be nil.
func Sampled(t *cluster.Task) bool {
	return t != nil && t.Status.State == swarm.TaskStateRunning && t.ServiceID != ""
}

func (h *History) size() int { return len(h.nodes) + len(h.tasks) + len(h.services) }

func (h *History) at(t time.Time) int64 { return t.Sub(h.began).Milliseconds() }

func (h *History) add(all map[string]*series, id string, now time.Time, r row) bool {
	if wallclock.Stepped(h.began, now) {
		h.began = now.Add(-now.Sub(h.began)) // the same moment by the new clock, from which samples get their dates
	}
	s, at := all[id], h.at(now)
	switch {
	case s == nil && h.size() >= MaxSeries && len(all) >= MaxSeries/5: // replicas leave room for nodes
		return false
	case s == nil:
		s = &series{}
		all[id] = s
	case at-s.recent.last().at < h.period.Milliseconds()/3:
		return false
	}
	s.add(entry{at, r}, max(minStep, Retention/maxMeans*time.Duration(h.size())))
	return true
}

// Advance is called once in each [History.Period]. It adds a point to the series of each service, forgets ended tasks
// and removed services and nodes, and adapts the period to the size of the cluster.
func (h *History) Advance(snap *cluster.Snapshot, now time.Time) {
	h.traffic.advance(snap, now, h.period)
	maps.DeleteFunc(h.traffic.unconfirmed, func(nodeID string, _ []Counts) bool { return h.unreachable(nodeID, now) })
	byService := map[string][]Replica{}
	for id := range h.traffic.services {
		byService[id] = nil // it gets requests also without a replica
	}
	for id, s := range h.tasks {
		t, last := snap.Task(id), s.recent.last()
		if !Sampled(t) {
			delete(h.tasks, id)
		} else if h.at(now)-last.at <= h.MaxAge().Milliseconds() {
			byService[t.ServiceID] = append(byService[t.ServiceID], sampleOf[Replica](last.row))
		}
	}
	for id, replicas := range byService {
		sum := Sum(replicas)
		if requests, known := h.traffic.services[id]; known {
			sum = sum.withRequests(requests.metrics())
		}
		h.add(h.services, id, now, rowOf(sum))
	}
	maps.DeleteFunc(h.services, func(id string, _ *series) bool { return snap.Service(id) == nil })
	maps.DeleteFunc(h.nodes, func(id string, _ *series) bool { return snap.Node(id) == nil })
	maps.DeleteFunc(h.memory, func(id string, _ memoryReport) bool { return snap.Node(id) == nil })
	h.needs = h.estimateNeeds(snap, now)
	h.period = nextPeriod(h.period, snap.Len(cluster.KindNode), len(h.tasks))
}

// Node returns the samples of a node after a time, the oldest first. Those of the last [Detail] are single samples, and
// older ones are means.
func (h *History) Node(id string, after time.Time) []Point[Node] {
	return points[Node](h.nodes[id], h.began, h.at(after))
}

// Replica is [History.Node] for a task.
func (h *History) Replica(taskID string, after time.Time) []Point[Replica] {
	return points[Replica](h.tasks[taskID], h.began, h.at(after))
}

// Service is [History.Node] for the [Sum] of a service's replicas.
func (h *History) Service(id string, after time.Time) []Point[Replica] {
	return points[Replica](h.services[id], h.began, h.at(after))
}
