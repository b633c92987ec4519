package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
)

// The port serves metrics and health, and nothing else of the daemon's API.
func TestMetricsPortServesOnlyMetrics(t *testing.T) {
	var asked []string
	socket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.Method+" "+r.URL.Path)
		fmt.Fprint(w, "response")
	}))
	defer socket.Close()
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", socket.Listener.Addr().String())
	}}
	proxy := metricsProxy(transport)
	for _, c := range []struct {
		method, path string
		code         int
		asks         string
	}{
		{"GET", "/metrics", 200, "GET /metrics"},
		{"GET", "/healthz", 200, "GET /healthz"},
		{"GET", "/readyz", 200, "GET /readyz"},
		{"GET", "/nodes/vm3/metrics", 200, "GET /miniswarm/nodes/vm3/metrics"},
		{"GET", "/nodes/vm3/readyz", 200, "GET /miniswarm/nodes/vm3/readyz"},
		{"POST", "/metrics", 405, ""}, {"GET", "/services", 404, ""}, {"GET", "/containers/json", 404, ""},
		{"GET", "/nodes/vm3/doctor", 404, ""}, {"GET", "/nodes/vm3", 404, ""},
		{"POST", "/containers/create", 404, ""}, {"GET", "/nodes/..%2f..%2fcontainers%2fjson%3f/metrics", 404, ""},
	} {
		asked = nil
		w := httptest.NewRecorder()
		proxy.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), c.method, c.path, nil))
		if got := strings.Join(asked, ", "); w.Code != c.code || got != c.asks {
			t.Errorf("%s %s: %d, asked %q; want %d, %q", c.method, c.path, w.Code, got, c.code, c.asks)
		}
	}
}

func TestMetricsPortLimitsRequestsButNotResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		socket, port := pipenet.Listen(), pipenet.Listen()
		daemon := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(time.Minute)
			fmt.Fprint(w, "slow response")
		})}
		for ln, server := range map[net.Listener]*http.Server{
			socket: daemon, port: metricsServer(&http.Transport{DialContext: socket.Dial}),
		} {
			go func() { _ = server.Serve(ln) }()
			defer server.Close()
		}
		for request, want := range map[string]string{
			"POST /metrics HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\n": " 405 ",
			"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n":                       "slow response",
		} {
			if got, err := port.Talk(t.Context(), 2*time.Minute, request); err != nil || !strings.Contains(got, want) {
				t.Errorf("got %q (%v), want %q and a closed connection", got, err, want)
			}
		}
	})
}

func TestMetricsPortIsOnTheLoopbackInterface(t *testing.T) {
	for _, at := range []string{"0.0.0.0:9323", ":9323", "192.0.2.1:9323", "9323"} {
		if code, _, errs := call(t.Context(), "metrics", "--listen", at); code != exitUsage ||
			!strings.Contains(errs, "loopback") {
			t.Errorf("%s: code %d, %q", at, code, errs)
		}
	}
}

func TestMetricsOfANode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "d.sock")
	ln, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, r.URL.Path) }),
	}
	go func() { _ = server.Serve(ln) }()
	defer server.Close()
	for args, want := range map[string]string{
		"metrics":     "/metrics\n",
		"metrics vm3": "/miniswarm/nodes/vm3/metrics\n",
	} {
		code, out, errs := callAt(t, "unix://"+path, strings.Fields(args)...)
		if code != 0 || out != want {
			t.Errorf("%s: code %d, %q, %q", args, code, out, errs)
		}
	}
}
