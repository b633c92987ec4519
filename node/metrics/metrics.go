// Package metrics shows the state of a node as Prometheus metrics.
//
// Values that exist at any time, like raft's term or the number of tasks, are read on each scrape: see [View]
// and the table in series.go. Durations are recorded in histograms when they happen: see [Metrics].
//
// Most labels have few values: states, roles, operations and classes of errors. Some name a service or a node, but none
// a task or anything secret. Metrics about the whole cluster come from the leader only, so that sums over managers are
// correct. The test of this package writes docs/reference/metrics.md from the tables.
package metrics

import (
	"context"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/miniswarm/miniswarm/agent"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// maxScrapes is how many requests are answered at the same time. Others get status 503.
const maxScrapes = 4

// Metrics are the metrics of one node. All methods may be called concurrently.
type Metrics struct {
	registry *prometheus.Registry
	timings  []timing

	commit, sync, pass, changes, apply, verify prometheus.Histogram
	engine                                     *prometheus.HistogramVec
	engineErrors                               *prometheus.CounterVec
	meshErrors                                 prometheus.Counter
}

// timing describes a metric that is recorded when something happens, for the documentation.
type timing struct {
	group, name, kind, help string
	labels                  []string
}

var (
	// localBuckets are 0.1 ms to 6.5 s, for work in memory and on disks.
	localBuckets = prometheus.ExponentialBuckets(0.0001, 2, 17)
	// requestBuckets are 1 ms to 65 s, for requests to others.
	requestBuckets = prometheus.ExponentialBuckets(0.001, 2, 17)
	countBuckets   = prometheus.ExponentialBuckets(1, 4, 10)
)

// New returns the metrics of a node. view returns the node's present state.
func New(view func() *View) *Metrics {
	m := &Metrics{registry: prometheus.NewRegistry()}
	m.commit = m.histogram("Raft", "miniswarm_raft_commit_duration_seconds",
		"Time until a proposal is committed and applied locally, or rejected.",
		localBuckets)
	m.sync = m.histogram("Raft", "miniswarm_raft_fsync_duration_seconds",
		"Latency of log writes, including fsync.", localBuckets)
	m.pass = m.histogram("Leader", "miniswarm_leader_pass_duration_seconds",
		"Time of one scheduling round, in which the leader decides which tasks to start or stop and stores that.",
		localBuckets)
	m.changes = m.histogram("Leader", "miniswarm_leader_pass_changes",
		"Changes to tasks, services and other objects per scheduling round of the leader.", countBuckets)
	m.apply = m.histogram("Data plane", "miniswarm_mesh_apply_duration_seconds",
		"Time to apply a change of routes to the kernel.", localBuckets)
	m.verify = m.histogram("Data plane", "miniswarm_mesh_verify_duration_seconds",
		"Time to verify network rules, routes and devices.", localBuckets)
	m.meshErrors = prometheus.NewCounter(m.counter("Data plane", "miniswarm_mesh_apply_errors_total",
		"Changes of routes that failed, at least in part, and were retried."))
	engine := prometheus.HistogramOpts{
		Name:    "miniswarm_engine_request_duration_seconds",
		Help:    "Time of this node's requests to its Docker Engine, except image pulls and streams such as logs.",
		Buckets: requestBuckets,
	}
	m.engine = prometheus.NewHistogramVec(engine, []string{"operation"})
	m.document("Engine", engine.Name, "histogram", engine.Help, "operation")
	m.engineErrors = prometheus.NewCounterVec(m.counter("Engine", "miniswarm_engine_request_errors_total",
		"Failed requests to the Docker Engine by reason: unavailable (no response), timeout, canceled, conflict, "+
			"not-found, other.", "operation", "reason"), []string{"operation", "reason"})
	m.registry.MustRegister(m.engine, m.engineErrors, m.meshErrors, &collector{view}, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	m.registerMachine()
	return m
}

// document adds a metric to the documentation.
func (m *Metrics) document(group, name, kind, help string, labels ...string) {
	m.timings = append(m.timings, timing{group, name, kind, help, labels})
}

func (m *Metrics) histogram(group, name, help string, buckets []float64) prometheus.Histogram {
	h := prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
	m.registry.MustRegister(h)
	m.document(group, name, "histogram", help)
	return h
}

func (m *Metrics) counter(group, name, help string, labels ...string) prometheus.CounterOpts {
	m.document(group, name, "counter", help, labels...)
	return prometheus.CounterOpts{Name: name, Help: help}
}

// Handler serves GET /metrics.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes})
}

// Commit records the time of a transaction: see raftstore.Timings.
func (m *Metrics) Commit(took time.Duration) { m.commit.Observe(took.Seconds()) }

// Sync records the time of a write to the log: see raftstore.Timings.
func (m *Metrics) Sync(took time.Duration) { m.sync.Observe(took.Seconds()) }

// Pass records a pass of the leader's loop.
func (m *Metrics) Pass(took time.Duration, changes int) {
	m.pass.Observe(took.Seconds())
	m.changes.Observe(float64(changes))
}

// Mesh returns a routing mesh that records the times of mesh.
func (m *Metrics) Mesh(mesh agent.Mesh) agent.Mesh { return timedMesh{mesh, m} }

type timedMesh struct {
	agent.Mesh
	m *Metrics
}

func (t timedMesh) Apply(ctx context.Context, in plan.Input) error {
	began := time.Now()
	err := t.Mesh.Apply(ctx, in)
	t.m.apply.Observe(time.Since(began).Seconds())
	if err != nil && !ingress.Waiting(err) {
		t.m.meshErrors.Inc()
	}
	return err
}

func (t timedMesh) Verify(ctx context.Context) (bool, error) {
	began := time.Now()
	defer func() { t.m.verify.Observe(time.Since(began).Seconds()) }()
	return t.Mesh.Verify(ctx)
}
