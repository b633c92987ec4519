package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A leader of feature level 1 drops security options from requests with an API version below 1.44.
func TestDeploymentIsRefusedIfTheLeaderWouldDropSecurityOptions(t *testing.T) {
	file := filepath.Join(t.TempDir(), "compose.yml")
	text := "services:\n  web: {image: app, security_opt: [no-new-privileges]}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		version, check string // the response to the check; "" for a leader without that route
		refused        bool
	}{
		{"1.41", "", true},
		{"1.41", `{"Problems":[]}`, true},
		{"1.41", `{"Problems":[],"FeatureLevel":2}`, false},
		{"1.44", `{"Problems":[]}`, false},
	} {
		f := startFake(t, t.TempDir())
		f.member = true
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "daemon"})
		proxy.Transport = &http.Transport{DialContext: dialSocket(f.socket)}
		proxy.ModifyResponse = func(r *http.Response) error {
			r.Header.Set("Api-Version", c.version)
			return nil
		}
		front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/miniswarm/check" && c.check != "" {
				_, _ = io.WriteString(w, c.check)
				return
			}
			proxy.ServeHTTP(w, r)
		}))
		t.Cleanup(front.Close)
		code, out, errs := callAt(t, "tcp://"+front.Listener.Addr().String(), "stack", "deploy", "-d", "-c", file, "s")
		if (code != 0) != c.refused || strings.Contains(errs, "security_opt would be lost") != c.refused ||
			strings.Contains(out, "Creating") == c.refused {
			t.Errorf("%+v: code %d\n%s%s", c, code, out, errs)
		}
	}
}
