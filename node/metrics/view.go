package metrics

import (
	"runtime"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/miniswarm/miniswarm/agent"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/https/proxyhost"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/manager/dispatcher"
	"github.com/miniswarm/miniswarm/raftstore"
)

// This file is the Prometheus collector: each scrape takes one View of the node, and reads all series from it.

// View is the state of a node at one moment. Parts that the node does not have are nil.
type View struct {
	Version string
	State   swarm.LocalNodeState
	// Certificate and Root are when the node's certificate and its root expire, zero on a node without cluster.
	Certificate, Root time.Time
	Agent             *agent.Status
	DataPlane         *ingress.Stats
	Proxy             proxyhost.Status
	// Total is what this node has, Reserved what its tasks reserve.
	Total, Reserved swarm.Resources
	// Raft and Counters exist on a manager.
	Raft     *raftstore.Status
	Counters *dispatcher.Counters
	Leader   *Leader
}

// Leader is the part of a View that only the leader has.
type Leader struct {
	Snapshot *cluster.Snapshot
	// Sessions is the number of open sessions. Holds is the number of tasks that stop once no node sends them
	// connections.
	Sessions, Holds int
	// Passing is how long the present pass of the leader's loop has taken so far.
	Passing time.Duration
	// Clocks are the differences between the nodes' clocks and the leader's, by node id.
	Clocks map[string]time.Duration
	// Restarts counts the replicas that have ended by themselves, by the id of their service.
	Restarts map[string]uint64
	// Use is what nodes and services use now.
	Use usage.Stats
}

// emit reports a value with the values of its labels.
type emit func(value float64, labels ...string)

// series is a metric that is computed on each scrape. group is its section in the documentation.
type series struct {
	group, name, help string
	counter           bool
	labels            []string
	read              func(v *View, emit emit)
}

func (s *series) kind() string {
	if s.counter {
		return "counter"
	}
	return "gauge"
}

// collector implements prometheus.Collector for the table of series.
type collector struct{ view func() *View }

// Describe describes nothing, which makes the collector unchecked: the series depend on the view.
func (c *collector) Describe(chan<- *prometheus.Desc) {}

// Collect reads all series.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	v := c.view()
	for i := range table {
		s := &table[i]
		desc := prometheus.NewDesc(s.name, s.help, s.labels, nil)
		kind := prometheus.GaugeValue
		if s.counter {
			kind = prometheus.CounterValue
		}
		s.read(v, func(value float64, labels ...string) {
			out <- prometheus.MustNewConstMetric(desc, kind, value, labels...)
		})
	}
}

// indicator returns 1 for true.
func indicator(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// unixTime returns a time in seconds, as Prometheus expects it.
func unixTime(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }

var goVersion = runtime.Version()

// raftView adds counts to the status of the store.
type raftView struct{ *raftstore.Status }

// raft returns a reader that runs on managers only.
func raft(read func(r *raftView, emit emit)) func(*View, emit) {
	return func(v *View, emit emit) {
		if v.Raft != nil {
			read(&raftView{v.Raft}, emit)
		}
	}
}

// leader returns a reader that runs on the leader only.
func leader(read func(l *Leader, emit emit)) func(*View, emit) {
	return func(v *View, emit emit) {
		if v.Leader != nil {
			read(v.Leader, emit)
		}
	}
}

func (r *raftView) role() string {
	for _, m := range r.Members {
		if m.RaftID == r.RaftID && m.Learner {
			return "learner"
		}
	}
	if r.IsLeader {
		return "leader"
	}
	return "follower"
}

// count returns the number of voters, of learners, and of voters that respond.
func (r *raftView) count() (voters, learners, reachable int) {
	for _, m := range r.Members {
		switch {
		case m.Learner:
			learners++
		default:
			voters++
			if r.Reachable[m.RaftID] {
				reachable++
			}
		}
	}
	return voters, learners, reachable
}
