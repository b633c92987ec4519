package e2e

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A daemon with 512 open files outlives specs that would need more, whether 0.5 has stored them or they are new.
func TestSpecsCannotUseUpOpenFiles(t *testing.T) {
	const release = level4Release // the last one that accepts any number of ports
	c := ownCluster(t, "files", lab.Options{Nodes: 1})
	deploy := func(stack, ports string) commandResult {
		file := fmt.Sprintf(`services: {web: {image: "%s:1", ports: [%q]}}`, c.witness, ports)
		return c.run(t.Context(), t, "vm1", strings.NewReader(file), "stack", "deploy", "-c", "-", stack)
	}
	expect := func(r commandResult, code int, parts ...string) {
		t.Helper()
		if r.code != code {
			t.Fatalf("want the exit code %d: %+v", code, r)
		}
		expectParts(t, r.err, parts...)
	}
	limited := filepath.Join(t.TempDir(), "limited")
	c.shell(t, `cp "$1" "$2.bin"
		printf '#!/bin/bash\nulimit -n 512\nexec -a "$0" %s "$@"\n' "$2.bin" >"$2"
		chmod +x "$2"`, c.binary, limited)
	c.downgrade(t, "vm1", releasedBinary(t, release), release)
	c.createCluster(t)
	expect(deploy("large", "8000-8599:8000-8599"), 0)
	expect(deploy("small", "9000:8000"), 0)

	c.restartAfter(t, "vm1", "mount", "--bind", limited, c.binary)
	eventually(t, "doctor names the closed ports", stepTimeout, func() error {
		return c.waitForFindings(t, []string{"vm1"}, 2,
			[]wantFinding{{"vm1", "data plane", "failure", "473 of the 600 published ports of service large_web"}})
	})
	for _, port := range []int{8000, 9000} {
		if err := fetch(t.Context(), http.DefaultClient, fmt.Sprintf("http://%v:%d/", c.hosts[0].Addr, port)); err != nil {
			t.Error(err)
		}
	}
	expect(c.run(t.Context(), t, "vm1", nil, "service", "scale", "large_web=2"), 0, "473 of the 600")
	c.miniswarm(t, "vm1", "stack", "rm", "large")

	expect(deploy("all", "1-65535:1-65535"), 1, "too many published ports")
	expect(deploy("huge", "10000-39999:10000-39999"), 1, "too many published ports", "node vm1 can hold 128")
	expect(deploy("sum", "8000-8127:8000-8127"), 1, "would have 129")
	expect(deploy("fits", "8000-8126:8000-8126"), 0)

	// Each task sends a request to the engine, where it stays.
	must(t, c.PauseEngine(t.Context(), "vm1"))
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--no-resolve-image", "--name", "many", "--replicas", "600",
		c.witness+":1")
	eventually(t, "all tasks wait for the engine", stepTimeout, func() error {
		out := c.miniswarm(t, "vm1", "service", "ps", "--format", "{{.CurrentState}}", "many")
		if n := strings.Count(out, "Preparing"); n != 600 {
			return fmt.Errorf("%d do", n)
		}
		return nil
	})
	if open := len(strings.Fields(c.shell(t, `ls /proc/"$1"/fd`, c.daemonPID(t, "vm1")))); open > 450 {
		t.Errorf("the daemon has %d open files", open)
	}
	c.miniswarm(t, "vm1", "service", "rm", "many")
	must(t, c.Resume(t.Context(), "vm1"))
	c.miniswarm(t, "vm1", "stack", "rm", "fits", "small")
}
