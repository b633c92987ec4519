package node

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/dispatcher"
)

// page gets a page from a node's socket.
func page(t *testing.T, n *Node, path string) (int, string) {
	t.Helper()
	return get(t, socketTransport(n), "http://socket"+path)
}

func get(t *testing.T, tr http.RoundTripper, url string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	must(t, err)
	resp, err := tr.RoundTrip(req)
	must(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(t, err)
	return resp.StatusCode, string(body)
}

// has looks for a finding. A finding that is not ok must come with a hint.
func has(fs []problems.Finding, check string, level problems.Level, says string) bool {
	return slices.ContainsFunc(fs, func(f problems.Finding) bool {
		return f.Check == check && f.Level == level && strings.Contains(f.Says, says) &&
			(level == problems.Ok) == (f.Cure == "")
	})
}

// checkPage checks the status of a page, and that it contains the texts.
func checkPage(t *testing.T, n *Node, path string, wantStatus int, texts ...string) {
	t.Helper()
	status, body := page(t, n, path)
	if status != wantStatus {
		t.Errorf("%s: status %d, want %d: %s", path, status, wantStatus, body)
	}
	for _, text := range texts {
		if !strings.Contains(body, text) {
			t.Errorf("%s has no %q: %s", path, text, body)
		}
	}
}

func TestStatusOfANodeWithoutCluster(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	run(t, n)
	checkPage(t, n, "/healthz", http.StatusOK)
	checkPage(t, n, "/readyz", http.StatusServiceUnavailable, "swarm: the state of this node is inactive")
	checkPage(t, n, "/metrics", http.StatusOK, `miniswarm_node_state{state="inactive"} 1`)
	if _, body := page(t, n, "/metrics"); strings.Contains(body, "miniswarm_raft_term") {
		t.Errorf("metrics of a manager: %s", body)
	}
	rec := httptest.NewRecorder()
	n.pages.ServeHTTP(rec, httptest.NewRequest(http.MethodGet, "/doctor/cluster", nil))
	if rec.Code != http.StatusMisdirectedRequest ||
		!strings.HasPrefix(rec.Body.String(), `{"message":"the cluster's leader is changing`) {
		t.Errorf("the cluster's report: %d %s", rec.Code, rec.Body)
	}
	n.setState(swarm.LocalNodeStateLocked, nil)
	checkPage(t, n, "/readyz", http.StatusServiceUnavailable, "the state of this node is locked")
	if r := n.checkup(t.Context()); !has(r.Findings, "swarm", problems.Failure, "locked") {
		t.Errorf("doctor on a locked manager: %+v", r)
	}
}

// The status of a manager and a worker whose engines do not respond.
func TestStatusInACluster(t *testing.T) {
	t.Parallel()
	c := &testCluster{t: t}
	first := c.addDaemon(withoutEngine)
	_, err := first.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t)})
	must(t, err)
	addr := first.current().state.AdvertiseAddr
	worker := c.addDaemon(withoutEngine)
	must(t, worker.Join(t.Context(), swarm.JoinRequest{
		ListenAddr:  freePort(t),
		RemoteAddrs: []string{addr},
		JoinToken:   snapshot(t, first).Cluster().JoinTokens.Worker,
	}))
	awaitSession(t, first, worker)
	id, firstID := worker.Info().NodeID, first.Info().NodeID

	checkPage(t, first, "/v1.41/healthz", http.StatusOK, "raft: ok", "leader: ok")
	wait.For(t, "manager that lacks only its engine", func() bool {
		status, body := page(t, first, "/readyz")
		return status == http.StatusServiceUnavailable && strings.Contains(body, "engine: the Docker Engine at unix://") &&
			strings.Contains(body, "session: ok") && strings.Contains(body, "manager: ok")
	})
	for _, series := range []string{
		"miniswarm_raft_term ", "miniswarm_leader_sessions 2", "miniswarm_raft_fsync_duration_seconds_count ",
		"miniswarm_leader_pass_duration_seconds_count ", "miniswarm_agent_session 1",
		`miniswarm_cluster_nodes{availability="active",role="worker",state="disconnected"} 1`, // it has no engine
	} {
		wait.For(t, series, func() bool { _, body := page(t, first, "/metrics"); return strings.Contains(body, "\n"+series) })
	}

	// The leader shows the pages of the worker. The worker shows only its own.
	ofWorker := "/miniswarm/nodes/" + id
	checkPage(t, first, ofWorker+"/metrics", http.StatusOK, "miniswarm_agent_session 1")
	checkPage(t, first, ofWorker+"/healthz", http.StatusOK)
	checkPage(t, first, ofWorker+"/readyz", http.StatusServiceUnavailable)
	checkPage(t, first, "/miniswarm/nodes/nobody/metrics", http.StatusNotFound)
	checkPage(t, first, ofWorker+"/secrets", http.StatusNotFound)
	checkPage(t, worker, ofWorker+"/metrics", http.StatusOK)
	checkPage(t, worker, "/miniswarm/nodes/"+firstID+"/metrics", http.StatusServiceUnavailable)

	// The cluster port shows them to nodes with a certificate only.
	transport := worker.current().transports.to(firstID)
	status, body := get(t, transport, "https://"+addr+"/metrics")
	if status != http.StatusOK || !strings.Contains(body, "miniswarm_raft_term") {
		t.Errorf("metrics at the cluster port: %d %s", status, body)
	}
	anonymous := transport.Clone()
	anonymous.TLSClientConfig.GetClientCertificate = nil
	for _, path := range []string{"/metrics", "/healthz", "/readyz"} {
		if status, _ := get(t, anonymous, "https://"+addr+path); status != http.StatusForbidden {
			t.Errorf("%s without a certificate: %d", path, status)
		}
	}
	// A slow response looks like a wrong clock, and a late heartbeat like a node that is down.
	wait.Until(t, func() error { return checkReports(t, first, worker) })
}

// checkReports checks the reports for 'miniswarm doctor' of a worker and its leader.
func checkReports(t *testing.T, leader, worker *Node) error {
	t.Helper()
	var report problems.Report
	_, body := page(t, worker, "/miniswarm/doctor")
	must(t, json.Unmarshal([]byte(body), &report))
	fs := report.Findings
	if report.NodeID != worker.Info().NodeID || report.Role != "worker" || fs[0].Level != problems.Failure ||
		!has(fs, "engine", problems.Failure, "is not responding") ||
		!has(fs, "session", problems.Ok, leader.current().state.AdvertiseAddr) ||
		!has(fs, "managers", problems.Ok, "manager "+leader.current().state.AdvertiseAddr+" is reachable") ||
		!has(fs, "clock", problems.Ok, "") || !has(fs, "certificate", problems.Ok, "") {
		return fmt.Errorf("the worker's report: %s", body)
	}
	var all problems.Cluster
	_, body = page(t, leader, "/miniswarm/doctor/cluster")
	must(t, json.Unmarshal([]byte(body), &all))
	if len(all.Nodes) != 2 || !has(all.Findings, "quorum", problems.Ok, "one manager") ||
		!has(all.Findings, "nodes", problems.Failure, "is disconnected: its Docker Engine is not responding") {
		return fmt.Errorf("the cluster's report: %s", body)
	}
	return nil
}

func TestStepsForACopiedMachineAreOnlyInTheAdvice(t *testing.T) {
	m := &membership{refused: (&dispatcher.DuplicateNodeError{NodeID: "n1"}).Error()}
	if f := m.checkSession()[0]; strings.Contains(f.Says, "leave") || !strings.Contains(f.Cure, "leave --force") {
		t.Errorf("%+v", f)
	}
}
