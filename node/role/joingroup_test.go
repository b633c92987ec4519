package role

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/manager/identity"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fakeManagers are the cluster ports of one cluster, with certificates.
type fakeManagers struct {
	t  *testing.T
	ca *identity.CA
}

func (f fakeManagers) credentials(id string, role identity.Role) *identity.Store {
	f.t.Helper()
	store, err := identity.NewStore(identity.StoreConfig{Dir: f.t.TempDir()})
	must(f.t, err)
	_, err = identity.Bootstrap(f.ca, store, identity.Identity{NodeID: id, ClusterID: "c1", Role: role}, 0)
	must(f.t, err)
	return store
}

// serve returns the address of a manager that responds with h.
func (f fakeManagers) serve(role identity.Role, h http.HandlerFunc) string {
	f.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(f.t, err)
	server := &http.Server{
		Handler:   h,
		TLSConfig: identity.ServerTLS(f.credentials("m"+l.Addr().String(), role), "http/1.1"),
		ErrorLog:  slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
	}
	done := make(chan struct{})
	go func() { defer close(done); _ = server.ServeTLS(l, "", "") }()
	f.t.Cleanup(func() { server.Close(); <-done })
	return l.Addr().String()
}

// known returns a list of managers.
func known(addrs ...string) func() []protocol.ManagerAddr {
	var all []protocol.ManagerAddr
	for _, a := range addrs {
		all = append(all, protocol.ManagerAddr{Addr: a})
	}
	return func() []protocol.ManagerAddr { return all }
}

func refuse(status int, text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(map[string]string{"message": text})
	}
}

func accept(w http.ResponseWriter, r *http.Request) {
	var req protocol.JoinRequest
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil || req.Addr != "192.0.2.9:2377" ||
		r.Method != http.MethodPost || r.URL.Path != protocol.PathMembers {
		refuse(http.StatusBadRequest, "unexpected request")(w, r)
		return
	}
	_ = json.NewEncoder(w).Encode(protocol.JoinResponse{RaftID: 42, Members: []protocol.Member{{RaftID: 1}}})
}

// handlers respond to requests in memory, by address. Others cannot be reached.
type handlers map[string]http.HandlerFunc

func (h handlers) RoundTrip(r *http.Request) (*http.Response, error) {
	response := h[r.URL.Host]
	if response == nil {
		return nil, errors.New("connection refused")
	}
	w := httptest.NewRecorder()
	response(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func TestJoinFindsTheLeader(t *testing.T) {
	for _, c := range []struct {
		name     string
		managers []string
		err      string
		took     time.Duration
	}{
		{"the leader answers", []string{"leader"}, "", 0},
		{"a follower names the leader", []string{"follower"}, "", 0},
		{"an election is in progress", []string{"electing"}, "", 2 * joinInterval},
		{"a manager is down", []string{"dead", "leader"}, "", 0},
		{"a manager hangs", []string{"hanging", "leader"}, "", attemptTimeout},
		{"an answer is not JSON", []string{"garbled", "leader"}, "", 0},
		{"a refusal is final", []string{"refusing", "leader"}, "the node was removed", 0},
		{"nobody leads", []string{"leaderless"}, "no leader at present", joinTimeout},
		{"all managers are down", []string{"dead"}, "manager dead failed: connection refused", joinTimeout},
		{"no manager is known", nil, "no other manager is known", joinTimeout},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var asked atomic.Int32
				client := &http.Client{Transport: handlers{
					"leader": accept,
					"follower": func(w http.ResponseWriter, r *http.Request) {
						w.Header().Set(protocol.HeaderLeader, "leader")
						refuse(http.StatusMisdirectedRequest, "not the leader")(w, r)
					},
					"electing": func(w http.ResponseWriter, r *http.Request) {
						if asked.Add(1) < 3 {
							refuse(http.StatusServiceUnavailable, "no leader at present")(w, r)
							return
						}
						accept(w, r)
					},
					"hanging":    func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
					"garbled":    func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "hello") },
					"refusing":   refuse(http.StatusForbidden, "Permission denied: the node was removed"),
					"leaderless": refuse(http.StatusServiceUnavailable, "no leader at present"),
				}}
				began := time.Now()
				response, err := Join(t.Context(), client, known(c.managers...), protocol.JoinRequest{Addr: "192.0.2.9:2377"})
				if took := time.Since(began); took != c.took {
					t.Errorf("took %s, want %s", took, c.took)
				}
				switch {
				case c.err != "":
					if err == nil || !strings.Contains(err.Error(), c.err) ||
						strings.Contains(err.Error(), "deadline") {
						t.Errorf("joined with %v, want %q", err, c.err)
					}
				case err != nil:
					t.Error(err)
				case response.RaftID != 42 || len(response.Members) != 1:
					t.Errorf("answer %+v", response)
				}
			})
		})
	}
}

// A machine with the certificate of a worker responds at a manager's address. Join does not trust it.
func TestJoinTrustsOnlyManagers(t *testing.T) {
	ca, err := identity.NewCA(identity.CAConfig{})
	must(t, err)
	f := fakeManagers{t, ca}
	worker := f.serve(identity.Worker, func(http.ResponseWriter, *http.Request) { t.Error("a worker was asked") })
	var asker atomic.Value
	leader := f.serve(identity.Manager, func(w http.ResponseWriter, r *http.Request) {
		id, _ := identity.FromTLS(r.TLS)
		asker.Store(id.NodeID)
		accept(w, r)
	})
	tls := identity.ClientTLS(f.credentials("newcomer", identity.Manager), identity.Manager, "", "http/1.1")
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: tls}}
	_, err = Join(context.Background(), client, known(worker, leader), protocol.JoinRequest{Addr: "192.0.2.9:2377"})
	must(t, err)
	if asker.Load() != "newcomer" {
		t.Errorf("the leader was asked by %v", asker.Load())
	}
}
