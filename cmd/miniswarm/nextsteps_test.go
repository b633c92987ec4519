package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// Docker's commands, which drop all but the message, and ours show the advice of a refusal that has other words.
func TestAdviceSurvivesRewording(t *testing.T) {
	for _, command := range []string{"node rm vm2", "--stale node ls", "token worker"} {
		daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/_ping" {
				apierror.Write(w, apierror.OnWorker.Mark(apierror.Unavailable("other words for %s", command)))
			}
		}))
		defer daemon.Close()
		var out strings.Builder
		args := strings.Fields("miniswarm --host tcp://" + daemon.Listener.Addr().String() + " " + command)
		run(t.Context(), &cmdenv.Env{Args: args, Stdin: http.NoBody, Stdout: &out, Stderr: &out})
		want := "other words for " + command + "\n'miniswarm info' shows the addresses of the managers.\n"
		if !strings.Contains(out.String(), want) {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	}
}
