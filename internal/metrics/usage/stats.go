package usage

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Stats is the response of the stats route: what is used now. CPU usage, new connections and requests are means over
// [Smoothing]; the others are the latest.
type Stats struct {
	// Time is the leader's time. Since is when its history began.
	Time, Since time.Time
	// PeriodSeconds is the time between two samples.
	PeriodSeconds float64
	Nodes         []NodeStats
	Services      []ServiceStats
	// Problems are those of the whole cluster.
	Problems []Problem `json:",omitempty"`
}

// Smoothing is the time over which [Stats] averages rates.
const Smoothing = 5 * time.Second

// NodeStats is what a node uses. Its metrics are unknown if its last sample is older than [History.MaxAge].
type NodeStats struct {
	ID, Hostname string
	// State is the node's state, such as "ready".
	State string
	// Running counts its replicas.
	Running int
	// AgeSeconds is the age of the last sample, unknown if there is none.
	AgeSeconds Value
	Node
}

// ServiceStats is the [Sum] of a service's replicas.
type ServiceStats struct {
	ID, Name string
	// HasDomain is set if the request metrics apply to it.
	HasDomain bool `json:",omitempty"`
	// Running counts the replicas, and Sampled those whose use is known.
	Running, Sampled int
	// AgeSeconds is the greatest age of the replicas' last samples.
	AgeSeconds Value
	Replica
	Verdict Verdict
	// Autoscale says what the autoscaler does, empty if the service has none.
	Autoscale string `json:",omitempty"`
	// Replicas is set if it was asked for.
	Replicas []ReplicaStats `json:",omitempty"`
	// Versions is set while the service runs several.
	Versions []VersionStats `json:",omitempty"`
}

// VersionStats is the [Sum] of the replicas of one version of a service.
type VersionStats struct {
	cluster.VersionName
	Running int
	Replica
}

// ReplicaStats is what a replica uses. See [NodeStats] for the age.
type ReplicaStats struct {
	// ID is the task's id, and Name such as "web.1".
	ID, Name         string
	NodeID, Hostname string
	AgeSeconds       Value
	Replica
}

// Verdict is the diagnosis of a service's bottleneck. Package bottleneck computes it.
type Verdict struct {
	// Code is one word for programs, such as "nodes-full".
	Code string
	// Text says it in a sentence with the numbers, and Advice what would help.
	Text, Advice string `json:",omitempty"`
	// Futile is set if more replicas would not make the service faster. Without any load, nobody knows that.
	Futile bool `json:",omitempty"`
}

// String returns the code, which is what a template prints.
func (v Verdict) String() string { return cmp.Or(v.Code, "unknown") }

// Series is the response of the route for charts. A service and a replica have metrics of the type [Replica].
type Series[S Sample] struct {
	// Time is the leader's time. Since is when its history began.
	Time, Since time.Time
	// Points has the oldest first. There are none for a time without samples.
	Points []Point[S]
}

// Stats returns the use of all nodes, and of the services, with their replicas but without diagnoses.
func (h *History) Stats(snap *cluster.Snapshot, now time.Time, services []*cluster.Service) Stats {
	stats := Stats{
		Time: now, Since: h.began, PeriodSeconds: h.period.Seconds(), Nodes: []NodeStats{}, Services: []ServiceStats{},
		Problems: h.Problems(snap, now),
	}
	for n := range snap.Nodes() {
		stats.Nodes = append(stats.Nodes, h.NodeStats(snap, now, n))
	}
	for _, s := range services {
		stats.Services = append(stats.Services, h.ServiceStats(snap, now, s))
	}
	return stats
}

// NodeStats returns what a node uses now.
func (h *History) NodeStats(snap *cluster.Snapshot, now time.Time, n *cluster.Node) NodeStats {
	last, mean, age := h.present(h.nodes[n.ID], now)
	use, m := sampleOf[Node](last), sampleOf[Node](mean)
	use.Busy, use.Steal, use.ReplicaCPU, use.Waiting = m.Busy, m.Steal, m.ReplicaCPU, m.Waiting
	stats := NodeStats{ID: n.ID, Hostname: n.Description.Hostname, State: string(n.State()), AgeSeconds: age, Node: use}
	for t := range snap.TasksOfNode(n.ID) {
		if listed(snap, t) {
			stats.Running++
		}
	}
	return stats
}

// listed reports whether stats show a task. A task that was replaced because its node is down may be called running
// for ever.
func listed(snap *cluster.Snapshot, t *cluster.Task) bool {
	if !Sampled(t) {
		return false
	}
	n := snap.Node(t.NodeID)
	return n != nil && (t.Wanted() || n.State() == swarm.NodeStateReady)
}

// ServiceStats returns what a service and each of its replicas use now, without a diagnosis.
func (h *History) ServiceStats(snap *cluster.Snapshot, now time.Time, s *cluster.Service) ServiceStats {
	var tasks []*cluster.Task
	for t := range snap.TasksOfService(s.ID) {
		if listed(snap, t) {
			tasks = append(tasks, t)
		}
	}
	slices.SortStableFunc(tasks, func(a, b *cluster.Task) int { return cmp.Compare(a.Slot, b.Slot) })
	stats := ServiceStats{
		ID: s.ID, Name: s.Spec.Name, HasDomain: cluster.HasDomain(s.Spec.Labels), Running: len(tasks),
		Verdict: Verdict{Code: "unknown"},
	}
	var known []Replica
	for _, t := range tasks {
		last, mean, age := h.present(h.tasks[t.ID], now)
		use, m := sampleOf[Replica](last), sampleOf[Replica](mean)
		use.CPU, use.Throttled, use.ThrottledTime, use.Waiting = m.CPU, m.Throttled, m.ThrottledTime, m.Waiting
		use = use.withRequests(m)
		use.NewConnections = m.NewConnections
		stats.Replicas = append(stats.Replicas, ReplicaStats{
			ID: t.ID, Name: s.Spec.Name + "." + t.SlotName(), NodeID: t.NodeID,
			Hostname: snap.Node(t.NodeID).Description.Hostname, AgeSeconds: age, Replica: use,
		})
		if use != (Replica{}) {
			known = append(known, use)
		}
		if age.Or(-1) > stats.AgeSeconds.Or(-1) {
			stats.AgeSeconds = age
		}
	}
	stats.Sampled, stats.Replica = len(known), Sum(known)
	stats.Versions = versionStats(snap.Versions(s), stats.Replicas)
	// The service's own series also has the requests that found no replica, or one of unknown use.
	if _, proxied := h.traffic.services[s.ID]; proxied {
		_, mean, _ := h.present(h.services[s.ID], now)
		stats.Replica = stats.withRequests(sampleOf[Replica](mean))
	}
	return stats
}

// versionStats adds up the replicas of each active version.
func versionStats(versions []*cluster.ServiceVersion, replicas []ReplicaStats) (stats []VersionStats) {
	names, uses := cluster.VersionsByTask(versions), map[cluster.VersionName][]Replica{}
	for _, r := range replicas {
		uses[names[r.ID]] = append(uses[names[r.ID]], r.Replica)
	}
	for _, v := range versions {
		if v.Active {
			stats = append(stats, VersionStats{v.VersionName, v.Running, Sum(uses[v.VersionName])})
		}
	}
	return stats
}

// present returns the last sample of a series, the mean of the samples just before, and the age in seconds.
func (h *History) present(s *series, now time.Time) (last, mean row, age Value) {
	if s == nil {
		return
	}
	newest := s.recent.last()
	elapsed := time.Duration(max(0, h.at(now)-newest.at)) * time.Millisecond
	if age = Known(elapsed.Seconds()); elapsed > h.MaxAge() {
		return
	}
	var t total
	for i := s.recent.firstAfter(newest.at - (Smoothing - time.Second/2).Milliseconds()); i < s.recent.len(); i++ {
		t.add(s.recent.get(i).row)
	}
	return newest.row, t.mean(), age
}
