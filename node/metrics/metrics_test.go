package metrics

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/miniswarm/miniswarm/agent"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/https/proxyhost"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/manager/dispatcher"
	"github.com/miniswarm/miniswarm/raftstore"
)

var update = flag.Bool("update", false, "write docs/reference/metrics.md anew")

// described is every metric of miniswarm's, in the order of the documentation.
func described() []timing {
	m := New(func() *View { return &View{} })
	var all []timing
	for i := range table {
		s := &table[i]
		all = append(all, timing{s.group, s.name, s.kind(), s.help, s.labels})
	}
	return append(all, m.timings...)
}

// docs/reference/metrics.md is what the tables say.
func TestDocsHaveEveryMetric(t *testing.T) {
	path := filepath.Join("..", "..", "docs", "reference", "metrics.md")
	var b strings.Builder
	b.WriteString("# Metrics\n\n" +
		"Every node serves these metrics for Prometheus at `/metrics`: see [how to scrape " +
		"them](../monitoring.md#node-health-endpoints).\n" +
		"Metrics of the Go runtime (`go_...`) and the process (`process_...`) are there as well.\n\n" +
		"Managers have the metrics in \"Raft\". Only the leader has those in \"Leader\", \"Cluster\" and " +
		"\"Services\", except for totals.\n" +
		"Labels name services and nodes, but never tasks, so deployments add no series.\n\n" +
		"`go test ./node/metrics -run TestDocs -update` writes this page.\n")
	all := described()
	for _, group := range []string{"Node", "Agent", "Engine", "Data plane", "Raft", "Leader", "Cluster", "Services"} {
		fmt.Fprintf(&b, "\n## %s\n\n| Metric | Type | Labels | Description |\n| --- | --- | --- | --- |\n", group)
		for _, m := range all {
			if m.group == group {
				fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", m.name, m.kind, strings.Join(m.labels, ", "), m.help)
			}
		}
	}
	if *update {
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(text) != b.String() {
		t.Errorf("%s is stale: go test ./node/metrics -run TestDocs -update", path)
	}
	for _, m := range all {
		if n := strings.Count(string(text), "`"+m.name+"`"); n != 1 {
			t.Errorf("%s is documented %d times", m.name, n)
		}
	}
}

// The alerts in examples/monitoring use metrics that exist.
func TestExampleAlertsUseExistingMetrics(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("..", "..", "examples", "monitoring", "alerts.yml"))
	if err != nil {
		t.Fatal(err)
	}
	known := map[string]bool{}
	for _, d := range described() {
		known[d.name] = true
	}
	names := regexp.MustCompile(`miniswarm_\w+`).FindAllString(string(text), -1)
	for _, name := range names {
		if !known[name] && !known[strings.TrimSuffix(name, "_bucket")] {
			t.Errorf("there is no %s", name)
		}
	}
	if len(names) < 10 {
		t.Errorf("only %v", names)
	}
}

const secretID = "secret0000000000000000000"

// busy returns the view of a leader in which every series has a value.
func busy(t *testing.T) *View {
	t.Helper()
	state := cluster.NewState()
	replicas := uint64(3)
	c := &cluster.Cluster{LastBackup: cluster.Backup{Taken: time.Unix(1_700_000_000, 0)}}
	c.ID, c.Spec.Labels = "c", map[string]string{"miniswarm.backup.every": "24h"}
	changes := []cluster.Change{cluster.CreateOf(c)}
	for i, name := range []string{"a", "b"} {
		n := &cluster.Node{Node: swarm.Node{ID: secretID + name}}
		n.Spec.Role, n.Spec.Availability = swarm.NodeRoleManager, swarm.NodeAvailabilityActive
		n.Status.State = swarm.NodeStateReady
		if i > 0 {
			n.Status.State = swarm.NodeStateDown
		}
		changes = append(changes, cluster.CreateOf(n))
	}
	s := &cluster.Service{}
	s.ID, s.UpdateStatus = secretID+"s", &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
	s.Spec.Name, s.Spec.Mode.Replicated = "web", &swarm.ReplicatedService{Replicas: &replicas}
	s.Spec.Labels = map[string]string{cluster.LabelDomain: "shop.test,shop.test/api,new.test"}
	changes = append(changes, cluster.CreateOf(s), cluster.CreateOf(&cluster.Certificate{
		ID: "shop.test", Name: "shop.test", Chain: []byte("c"), NotAfter: time.Unix(1_500_000_000, 0),
	}))
	for i, reason := range []string{
		"no suitable node (insufficient resources on 2 nodes; scheduling constraints not satisfied on 1 node)",
		"no suitable node (insufficient resources on 3 nodes)",
		"",
	} {
		changes = append(changes, cluster.CreateOf(pendingTask(fmt.Sprint(secretID, i), s.ID, i, reason)))
	}
	for slot, node := range map[int]string{1: "a", 2: "b"} { // only one runs on a node that is up
		running := pendingTask(fmt.Sprint(secretID, "r", slot), s.ID, slot, "")
		running.NodeID, running.Status.State = secretID+node, swarm.TaskStateRunning
		changes = append(changes, cluster.CreateOf(running))
	}
	for name, state := range map[string]swarm.TaskState{
		"backup": swarm.TaskStateFailed, "report": swarm.TaskStateComplete, "import": swarm.TaskStateRunning,
	} {
		job := &cluster.Service{}
		job.ID, job.Spec.Name, job.JobStatus = name, name, &swarm.JobStatus{LastExecution: time.Unix(1_600_000_000, 0)}
		job.Spec.Mode.ReplicatedJob = &swarm.ReplicatedJob{MaxConcurrent: new(uint64(1)), TotalCompletions: new(uint64(1))}
		run := pendingTask(secretID+name, name, 0, "")
		run.JobIteration, run.Status.State, run.DesiredState = &swarm.Version{}, state, swarm.TaskStateComplete
		run.Spec.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
		if state == swarm.TaskStateFailed {
			run.DesiredState = swarm.TaskStateShutdown
		}
		changes = append(changes, cluster.CreateOf(job), cluster.CreateOf(run))
	}
	if _, err := state.Apply(&cluster.Txn{Time: time.Unix(1_700_000_000, 0), Changes: changes}, 7); err != nil {
		t.Fatal(err)
	}
	counters := &dispatcher.Counters{}
	counters.Heartbeats.Add(42)
	return &View{
		Version:     "1",
		State:       swarm.LocalNodeStateActive,
		Certificate: time.Unix(1_800_000_000, 0),
		Root:        time.Unix(2_000_000_000, 0),
		Proxy:       proxyhost.Status{Wanted: true, PID: 7},
		Agent: &agent.Status{
			Leader:   "10.0.0.1:2377",
			Heard:    time.Unix(1_700_000_100, 0),
			Sessions: 2,
			Tasks:    map[swarm.TaskState]int{swarm.TaskStateRunning: 3},
		},
		DataPlane: &ingress.Stats{
			Tunnel: ingress.TunnelStatus{Port: 4790, Peers: map[string]ingress.TunnelPeer{
				"a": {Answers: true, MTU: 1390}, "b": {Answers: true, Relay: "a", MTU: 1278},
			}},
			Ports: 1, Backends: 2, Networks: 3, Peers: map[string]int{ingress.WayPlain: 1}, Repairs: 4,
		},
		Raft: &raftstore.Status{
			RaftID: 1, Term: 5, Leader: 1, IsLeader: true, Applied: 7, Committed: 8, LogBytes: 10, SnapshotBytes: 20,
			Members:   []protocol.Member{{RaftID: 1}, {RaftID: 2}, {RaftID: 3}, {RaftID: 4, Learner: true}},
			Reachable: map[uint64]bool{1: true, 2: true},
		},
		Counters: counters,
		Leader: &Leader{
			Snapshot: state.Snapshot(),
			Sessions: 2,
			Clocks:   map[string]time.Duration{"a": -3 * time.Second, "b": time.Second},
			Restarts: map[string]uint64{s.ID: 4},
			Use: usage.Stats{
				Nodes: []usage.NodeStats{
					{ID: "n1", Hostname: "vm1", Node: usage.Node{DiskFree: usage.Known(5), DiskTotal: usage.Known(9)}},
					{ID: "n2", Hostname: "unknown"},
				},
				Services: []usage.ServiceStats{{Name: "unknown"}, {Name: "web", Replica: usage.Replica{
					CPU: usage.Known(0.5), Throttled: usage.Known(0), Memory: usage.Known(7), OpenConnections: usage.Known(2),
					Requests: usage.Known(9), Errors: usage.Known(1), RequestMillis: usage.Known(250),
					LongestMillis: usage.Known(500), OpenRequests: usage.Known(3),
				}}},
			},
		},
	}
}

// pendingTask returns a task without a node.
func pendingTask(id, serviceID string, slot int, reason string) *cluster.Task {
	t := &cluster.Task{}
	t.ID, t.ServiceID, t.Slot, t.DesiredState = id, serviceID, slot, swarm.TaskStateRunning
	t.Status.State, t.Status.Err = swarm.TaskStatePending, reason
	return t
}

// What a busy leader shows keeps Prometheus' conventions, has all that is documented and nothing else, and names
// no task. What is unknown has no series.
func TestLeaderShowsAllDocumentedMetrics(t *testing.T) {
	v := busy(t)
	m := New(func() *View { return v })
	m.Commit(time.Millisecond)
	m.Sync(time.Millisecond)
	m.Pass(time.Millisecond, 3)
	m.engine.WithLabelValues("info").Observe(1)
	m.engineErrors.WithLabelValues("info", "other").Inc()
	problems, err := testutil.GatherAndLint(m.registry)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
	families, err := m.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var got, want []string
	for _, f := range families {
		if strings.HasPrefix(f.GetName(), "miniswarm_") {
			got = append(got, f.GetName())
		}
	}
	for _, d := range described() {
		want = append(want, d.name)
	}
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("shown\n%v\ndescribed\n%v", got, want)
	}
	w := httptest.NewRecorder()
	m.Handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/metrics", nil))
	for _, line := range []string{
		`miniswarm_cluster_tasks_pending{reason="resource"} 2`,
		`miniswarm_cluster_tasks_pending{reason="constraint"} 1`,
		`miniswarm_cluster_tasks_pending{reason="other"} 1`,
		`miniswarm_raft_quorum_margin 0`,
		`miniswarm_raft_members{kind="voter"} 3`,
		`miniswarm_raft_members{kind="learner"} 1`,
		`miniswarm_raft_role{role="leader"} 1`,
		`miniswarm_leader_clock_difference_seconds 3`,
		`miniswarm_dispatcher_messages_total{kind="heartbeat"} 42`,
		`miniswarm_cluster_oldest_pending_timestamp_seconds 1.7e+09`,
		`miniswarm_cluster_nodes{availability="active",role="manager",state="down"} 1`,
		`miniswarm_wireguard_peers{way="relayed"} 1`,
		`miniswarm_wireguard_mtu_bytes 1278`,
		`miniswarm_domain_state{domain="new.test",state="pending"} 1`,
		`miniswarm_domain_state{domain="shop.test",state="expired"} 1`,
		`miniswarm_domain_certificate_expiry_timestamp_seconds{domain="shop.test"} 1.5e+09`,
		`miniswarm_cluster_updates{state="paused"} 1`,
		`miniswarm_cluster_disk_free_bytes{disk="engine",hostname="vm1",id="n1"} 5`,
		`miniswarm_service_replicas{service="web",state="wanted"} 3`,
		`miniswarm_service_replicas{service="web",state="running"} 1`,
		`miniswarm_service_restarts_total{service="web"} 4`,
		`miniswarm_service_cpu_cores{service="web"} 0.5`,
		`miniswarm_job_last_run{service="backup",state="failed"} 1`,
		`miniswarm_job_last_run{service="report",state="succeeded"} 1`,
		`miniswarm_job_last_run{service="import",state="running"} 1`,
		`miniswarm_job_last_run_timestamp_seconds{service="backup"} 1.6e+09`,
	} {
		if !strings.Contains(w.Body.String(), line+"\n") {
			t.Errorf("not shown: %s", line)
		}
	}
	for _, private := range []string{secretID, `"unknown"`, "10.0.0.1"} {
		if strings.Contains(w.Body.String(), private) {
			t.Errorf("%q is shown", private)
		}
	}
}

// The number of series does not grow with the cluster.
func TestSeriesAreFewInALargeCluster(t *testing.T) {
	state := cluster.NewState()
	var changes []cluster.Change
	for i := range 2000 {
		reason := fmt.Sprintf("no suitable node (insufficient resources on %d nodes)", i)
		changes = append(changes, cluster.CreateOf(pendingTask(fmt.Sprint("task", i), "s", i, reason)))
	}
	if _, err := state.Apply(&cluster.Txn{Time: time.Unix(1_700_000_000, 0), Changes: changes}, 1); err != nil {
		t.Fatal(err)
	}
	m := New(func() *View { return &View{Leader: &Leader{Snapshot: state.Snapshot()}} })
	n, err := testutil.GatherAndCount(m.registry)
	if err != nil || n > 200 {
		t.Errorf("%d series, %v", n, err)
	}
}

func TestMachineWithoutClusterShowsItsState(t *testing.T) {
	m := New(func() *View { return &View{Version: "1", State: swarm.LocalNodeStateInactive} })
	n, err := testutil.GatherAndCount(m.registry, "miniswarm_build_info", "miniswarm_node_state", "miniswarm_raft_term")
	if err != nil || n != 6 {
		t.Errorf("%d, %v", n, err)
	}
}

type failingMesh struct {
	agent.Mesh
	err error
}

func (f failingMesh) Apply(context.Context, plan.Input) error { return f.err }

func TestNetworkThatAwaitsItsRemovalIsNoError(t *testing.T) {
	waiting, failure := &ingress.HasContainersError{Err: errors.New("busy")}, errors.New("no such device")
	for _, c := range []struct {
		err  error
		want float64
	}{{nil, 0}, {waiting, 0}, {failure, 1}, {errors.Join(waiting, failure), 1}} {
		m := New(func() *View { return &View{} })
		err := m.Mesh(failingMesh{err: c.err}).Apply(t.Context(), plan.Input{})
		if got := testutil.ToFloat64(m.meshErrors); got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%v: counted %v errors, want %v; returned %v", c.err, got, c.want, err)
		}
	}
}
