package engineapi

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
)

// Every response has each of the engine's headers once.
func TestEveryResponseHasDockersHeaders(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.put(t, aCluster()...)
	want := map[string]string{
		"Api-Version":         "1.41",
		"Docker-Experimental": "false",
		"Ostype":              "linux",
		"Server":              "Docker/20.10.24 (linux)",
	}
	for _, c := range []struct{ method, path string }{
		{"GET", "/info"}, {"HEAD", "/_ping"}, {"GET", "/_ping"}, {"GET", "/version"}, {"GET", "/nodes"},
		{"GET", "/services/nothing"}, {"GET", "/networks"},
		{"GET", "/swarm"}, {"POST", "/swarm/leave"}, {"GET", "/miniswarm/nothing"}, {"GET", "/echo"},
		{"DELETE", "/networks/none"}, {"POST", "/services/create"},
	} {
		a := w.do(c.method, c.path, nil)
		for k, v := range want {
			if got := a.header.Values(k); len(got) != 1 || got[0] != v {
				t.Errorf("%s %s: %s is %q", c.method, c.path, k, got)
			}
		}
		want := "application/json"
		if c.path == "/_ping" {
			want = "text/plain; charset=utf-8"
		}
		if got := a.header.Get("Content-Type"); a.body != "" && c.path != "/echo" && got != want {
			t.Errorf("%s %s: Content-Type is %q", c.method, c.path, got)
		}
	}
}

type info struct {
	NCPU     int
	Warnings []string
}

// While the engine hangs, its last responses are used, with their age.
func TestFrozenEngineDelaysResponsesBriefly(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.put(t, aCluster()...)
	if before := must[info](w, http.StatusOK, "GET", "/v1.41/info", nil); before.NCPU != 2 ||
		len(before.Warnings) != 1 {
		t.Fatalf("%+v", before)
	}
	w.engine.freeze(true)
	synctest.Test(t, func(t *testing.T) { frozenEngine(t, w.inBubble(t)) })
	w.engine.freeze(false)
	if again := must[info](w, http.StatusOK, "GET", "/v1.41/info", nil); len(again.Warnings) != 1 {
		t.Errorf("%+v", again)
	}
}

func frozenEngine(t *testing.T, w *world) {
	began := time.Now()
	if a := w.do("HEAD", "/_ping", nil); a.status != http.StatusOK || a.header.Get("Server") == "" {
		t.Errorf("ping: %d %v", a.status, a.header)
	}
	after := must[info](w, http.StatusOK, "GET", "/v1.41/info", nil)
	if after.NCPU != 2 || len(after.Warnings) != 2 || !strings.Contains(after.Warnings[1], "does not answer") ||
		!strings.Contains(after.Warnings[1], "The information about the engine is") {
		t.Errorf("%+v", after)
	}
	if a := w.do("GET", "/v1.41/networks", nil); a.status != http.StatusOK || !strings.Contains(a.body, "ingress") {
		t.Errorf("networks: %d %s", a.status, a.body)
	}
	if took := time.Since(began); took != localengine.PingTimeout+2*localengine.ShortTimeout {
		t.Errorf("took %s", took)
	}
}
