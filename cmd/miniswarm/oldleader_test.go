package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// An old leader would silently drop settings that it does not know.
func TestDeploymentIsRefusedIfTheLeaderIsTooOld(t *testing.T) {
	file := filepath.Join(t.TempDir(), "compose.yml")
	text := "services:\n  web: {image: app, security_opt: [no-new-privileges]}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		level   cluster.FeatureLevel
		refused bool
	}{
		{0, true},
		{cluster.MinFeatureLevel - 1, true},
		{cluster.MinFeatureLevel, false},
	} {
		f := startFake(t, t.TempDir())
		f.member = true
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "daemon"})
		proxy.Transport = &http.Transport{DialContext: dialSocket(f.socket)}
		front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/miniswarm/check" {
				_ = json.NewEncoder(w).Encode(api.CheckResponse{FeatureLevel: c.level})
				return
			}
			proxy.ServeHTTP(w, r)
		}))
		t.Cleanup(front.Close)
		code, out, errs := callAt(t, "tcp://"+front.Listener.Addr().String(), "stack", "deploy", "-d", "-c", file, "s")
		if (code != 0) != c.refused || strings.Contains(errs, "needs a newer miniswarm") != c.refused ||
			strings.Contains(out, "Creating") == c.refused {
			t.Errorf("%+v: code %d\n%s%s", c, code, out, errs)
		}
	}
}
