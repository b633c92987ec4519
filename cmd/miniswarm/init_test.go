package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/daemonclient"
)

// If the daemon was stopped on a machine of a cluster, init starts it again. It does not advise to leave the cluster.
func TestInitAfterTheDaemonWasStopped(t *testing.T) {
	f := startFake(t, t.TempDir())
	cl, err := daemonclient.New(f.host(), version)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for _, member := range []bool{false, true} {
		f.member = member
		var out strings.Builder
		resumed, err := printResumed(t.Context(), &env{stdout: &out}, cl)
		if err != nil || resumed != member || strings.Contains(out.String(), "already part of a cluster") != member {
			t.Errorf("part of a cluster: %v; resumed %v, %v, %q", member, resumed, err, out.String())
		}
	}
}

func TestInitSaysWhatToDoAfterALostConnection(t *testing.T) {
	daemon := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			panic(http.ErrAbortHandler) // closes the connection without an answer
		}
	}))
	defer daemon.Close()
	code, _, errs := callAt(t, "tcp://"+daemon.Listener.Addr().String(), "init")
	if code != exitFailed || !strings.Contains(errs, "'miniswarm doctor'") || strings.Contains(errs, "http://") {
		t.Errorf("code %d, %q", code, errs)
	}
}
