package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// On a machine without a daemon, init starts one, says so, and the cluster is there. The daemon outlives the command.
func TestInitStartsTheDaemon(t *testing.T) {
	dir := t.TempDir() // before the lab, so that it is removed after the daemon has ended
	l := lab.ForTest(t, lab.Options{Nodes: 1, NoDaemon: true})
	binary := lab.Miniswarm(t)
	h, err := l.Host("vm1")
	if err != nil {
		t.Fatal(err)
	}
	miniswarm := func(args ...string) string {
		t.Helper()
		out, err := l.Output(
			t.Context(),
			"vm1",
			append([]string{
				"env",
				"-u",
				"MINISWARM_HOST",
				"MINISWARM_ENGINE=unix://" + h.EngineSocket,
				"MINISWARM_STATE_DIR=" + filepath.Join(
					dir, "state",
				),
				"MINISWARM_LOG_FILE=" + filepath.Join(dir, "log"),
				"sh",
				"-c",
				`"$@" 2>&1`,
				"sh",
				binary,
			}, args...)...)
		if err != nil {
			t.Fatalf("miniswarm %v: %v\n%s", args, err, out)
		}
		return out
	}
	out := miniswarm("init", "--advertise-addr", "eth0")
	if !strings.HasPrefix(out, "Started the daemon (pid ") || !strings.Contains(out, "Swarm initialized") {
		t.Errorf("init says %q", out)
	}
	// The host name arrives with the agent's first session.
	wait.For(t, "the node's name and role", func() bool {
		out = miniswarm("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}")
		return out == "vm1 Leader\n"
	}, func() any { return out })
	if out := miniswarm("leave", "--force"); !strings.HasPrefix(out, "Node left the cluster.\n\nWhat is left") {
		t.Errorf("leave says %q", out)
	}
	if out := miniswarm("init"); strings.Contains(out, "Started") {
		t.Errorf("the daemon that runs was started again: %q", out)
	}
}
