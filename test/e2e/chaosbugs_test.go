package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// chaosBugs has a bug for each check, and a script that must reveal it. The compiler reads an edited copy of the file,
// so the product has no switch for them.
var chaosBugs = []struct {
	name   string
	check  chaosCheck
	bug    edit
	script string
}{
	{
		name: "no takeover of data", check: checkWrites, script: "release ledgers",
		bug: edit{"internal/volume/replicadata/names.go", "t.DataID+target", "t.ID+target"},
	}, {
		name: "a move keeps nothing", check: checkWrites, script: "failover named vm2 force",
		bug: edit{"internal/transfer/volumehost/setaside.go", "case r.Import:", "case true:"},
	}, {
		name: "always start-first", check: checkWriter, script: "release ledgers",
		bug: edit{"orchestrator/handover.go", "updateConfig(s).Order == swarm.UpdateOrderStartFirst", "true"},
	}, {
		name: "no wait for a rollback", check: checkEffect, script: "release prime\nrollback",
		bug: edit{"cmd/miniswarm/internal/stack/rollback.go", `"detach", "d", false`, `"detach", "d", true`},
	}, {
		name: "no baseline", check: checkRequests, script: "broken errors rollback",
		bug: edit{"internal/rollout/readiness/baseline.go", "if response > protocol.Closed &&", "if false &&"},
	}, {
		name: "no restart", check: checkRecovers, script: "docker-rm named",
		bug: edit{"orchestrator/restart.go", "return hasAttemptsLeft(t, slot, func(o *cluster.Task) bool { return o.SpecV",
			"return false && hasAttemptsLeft(t, slot, func(o *cluster.Task) bool { return o.SpecV"},
	}, {
		name: "networks are kept", check: checkRemoves,
		bug: edit{"internal/engine/engineclient/adapter.go", "return cli.NetworkRemove(ctx, id)", "return nil"},
	}, {
		// The site's two replicas are on different nodes, so at least one is on a worker.
		name: "an assigned replacement wins", check: checkKeeps, script: "workers\nfreeze vm2 for=7s\nfreeze vm3 for=7s",
		bug: edit{"orchestrator/resume.go", "f.complete || isReady", `isReady || o.NodeID != ""`},
	}, {
		name: "a silent node is dead", check: checkGaps, script: "gap vm3 for=2s",
		bug: edit{"ingress/deadpeers.go", "return (kept || in.Leaderless) && silence >= in.DownAfter", "return true"},
	}, {
		name: "a release resets the flags", check: checkClosed, script: "release prime",
		bug: edit{"internal/access/admit/files.go", "if !isFromFile(snap, spec, isRelease) {", "if true {"},
	},
}

// sourceWith returns the path of the file that an edit changes, and its new text.
func sourceWith(t *testing.T, e edit) (path, text string) {
	path, err := filepath.Abs(filepath.Join("../..", e.file))
	if err != nil {
		t.Fatal(err)
	}
	text = readFile(t, path)
	if n := strings.Count(text, e.old); n != 1 {
		t.Fatalf("%s has %q %d times; update chaosBugs", e.file, e.old, n)
	}
	return path, strings.Replace(text, e.old, e.new, 1)
}

func TestChaosBugsFitTheSource(t *testing.T) {
	for _, b := range chaosBugs {
		sourceWith(t, b.bug)
	}
}

func TestChaosFindsInjectedBugs(t *testing.T) {
	needLab(t)
	if os.Getenv("MINISWARM_TEST_ALL") != "1" {
		t.Skip("it builds miniswarm for each bug; set MINISWARM_TEST_ALL=1")
	}
	for _, b := range chaosBugs {
		t.Run(b.name, func(t *testing.T) {
			binary := buildWith(t, b.bug)
			t.Parallel() // only now, because a compiler would starve the labs
			script, err := parseChaosScript(b.script)
			if err != nil {
				t.Fatal(err)
			}
			c := newChaos(t, binary, script)
			c.limit = stepTimeout
			c.play()
			if !slices.ContainsFunc(c.violations, func(v string) bool { return strings.HasPrefix(v, string(b.check)) }) {
				t.Errorf("%s has passed; the violations are %q", b.check, c.violations)
			}
		})
	}
}

func buildWith(t *testing.T, e edit) (binary string) {
	path, text := sourceWith(t, e)
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {path: writeFile(t, "edited.go", text)}})
	if err != nil {
		t.Fatal(err)
	}
	binary = filepath.Join(t.TempDir(), "miniswarm")
	file := writeFile(t, "overlay.json", string(overlay))
	if err := goBuild(binary, "../../cmd/miniswarm", "0", "-overlay", file); err != nil {
		t.Fatal(err)
	}
	return binary
}
