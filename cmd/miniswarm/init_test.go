package main

import (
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
