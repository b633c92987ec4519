package main

import (
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
)

// With --stale, all requests of a reading command accept stale responses, and the command prints how old they are.
func TestStaleReads(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "d.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	plain := 0
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case strings.HasSuffix(r.URL.Path, "/_ping"):
			w.Header().Set("API-Version", "1.41")
		case r.Header.Get(api.StaleHeader) != "true":
			plain++
			w.WriteHeader(http.StatusInternalServerError)
		case strings.HasSuffix(r.URL.Path, "/nodes"):
			w.Header().Set(api.StaleHeader, "index=42, age=3.6630000000000003")
			_, _ = w.Write([]byte(`[{"ID":"n1","Description":{"Hostname":"vm1"}}]`))
		default:
			_, _ = w.Write([]byte("{}"))
		}
	})}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { server.Close() })
	for _, words := range [][]string{{"--stale", "node", "ls"}, {"node", "ls", "--stale"}, {"node", "--stale", "ls"}} {
		code, out, errs := call(t.Context(), append([]string{"--host", "unix://" + socket}, words...)...)
		if code != 0 || !strings.Contains(out, "vm1") ||
			!strings.Contains(errs, "(version 42 of the cluster's data): "+
				"this manager last heard from a leader 3.7 s ago") ||
			plain != 0 {
			t.Errorf("%v: code %d, %q, %q; %d requests without the header", words, code, out, errs, plain)
		}
	}
	code, _, errs := callAt(t, "unix://"+socket, "node", "ls")
	if code == 0 || strings.Contains(errs, "index") || plain == 0 {
		t.Errorf("without the flag: code %d, %q", code, errs)
	}
	code, _, errs = callAt(t, "unix://"+socket, "node", "rm", "--stale", "n1")
	if code == 0 || !strings.Contains(errs, "unknown flag: --stale") {
		t.Errorf("a command that writes: code %d, %q", code, errs)
	}
}
