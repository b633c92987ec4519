package main

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
)

func TestSkippedFirewallCheckIsAnnounced(t *testing.T) {
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	for _, c := range []struct {
		ctx        context.Context
		body, want string
	}{
		{expired, "[]", "the firewall was not checked: the check timed out.\nRun 'miniswarm doctor'."},
		{t.Context(), "[", "the firewall was not checked: "},
		{t.Context(), `[{"Check":"firewall","Level":"ok","Notable":true,"Says":"not checked"}]`, "firewall: not checked"},
	} {
		daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, c.body)
		}))
		t.Cleanup(daemon.Close)
		cl, err := client.NewClientWithOpts(client.WithHost("tcp://" + daemon.Listener.Addr().String()))
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if printHostWarnings(c.ctx, &cmdenv.Env{Stderr: &out}, cl); !strings.Contains(out.String(), c.want) {
			t.Errorf("%q is missing in %q", c.want, out.String())
		}
	}
}
