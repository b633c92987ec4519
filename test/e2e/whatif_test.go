package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Dry runs and simulations say what the real cluster then does, and a recording of it replays.
func TestWhatIf(t *testing.T) {
	c, dir := sharedCluster(t), t.TempDir()
	run := func(line string) string { t.Helper(); return c.miniswarm(t, "vm1", strings.Fields(line)...) }
	expect := func(out, pattern string) []string {
		t.Helper()
		found := regexp.MustCompile(pattern).FindStringSubmatch(out)
		if found == nil {
			t.Fatalf("no %s in\n%s", pattern, out)
		}
		return found
	}
	file := filepath.Join(dir, "compose.yml")
	err := os.WriteFile(file, fmt.Appendf(nil, `services:
  web:
    image: %s:1
    environment: {PASSWORD: hunter2}
    deploy: {replicas: 3, resources: {reservations: {memory: 64M}}}
  pinned:
    image: %[1]s:1
    deploy: {placement: {constraints: [node.hostname==vm3]}}
`, c.witness), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	run("stack deploy -c " + file + " what")
	expect(run("node ls --resources"), `vm3 +ready +2 .* 64 MiB of`)
	expect(run("top"), `vm3.* ready .* 2 AB\n`)
	expect(run("metrics"), `miniswarm_agent_memory_bytes{state="reserved"} 6.7108864e\+07`)
	out, err := c.tryMiniswarm(t, "vm1", "doctor")
	expect(fmt.Sprint(out, err), `if vm3 fails, no other node can take\s+these\s+replicas:\s+1\s+of\s+what_pinned`)
	expect(run("simulate --from-cluster --stack what -c "+file), "No replica would move")
	expect(run("simulate --from-cluster --add 1 --drain vm3"), "moves from vm3 to node4")
	out, err = c.tryMiniswarm(t, "vm1", "simulate", "--from-cluster", "--rate", "what_web=100")
	expect(fmt.Sprint(out, err), `(?s)too little traffic.*--cost`)
	expect(run("simulate --from-cluster --rate what_web=100 --cost 1ms"), `With one node lost: \d+ replicas on `)

	out = run("node update --availability drain --wait --dry-run vm3")
	expect(out, "what_pinned.1 from vm3 must wait")
	move := expect(out, `(what_web.\d) moves from vm3 to (vm\d)`)
	expect(run("simulate --from-cluster --fail vm3"), move[0])
	if out, err := c.tryMiniswarm(t, "vm1", "node", "rm", "--dry-run", "vm3"); err == nil {
		t.Errorf("a dry run removes a node that is ready:\n%s", out)
	}
	out, err = c.tryMiniswarm(t, "vm1", "node", "demote", "--dry-run", "vm1", "vm2", "vm3")
	expect(fmt.Sprint(out, err), "last manager")
	expect(run("node ls --resources"), `vm3 +ready +2`)

	recording := filepath.Join(dir, "drain.jsonl")
	out, err = c.Output(t.Context(), "vm1", "timeout", "90", "sh", "-ec", `"$1" record "$0" &
until [ -s "$0" ]; do sleep 0.1; done
"$1" node update --availability drain vm3
until grep -q '"Decisions":.*"Kind":"release"' "$0"; do sleep 0.1; done
kill $! && wait $! && cat "$0"`, recording, c.binary)
	if err != nil || regexp.MustCompile("hunter2|SWMTKN").MatchString(out) {
		t.Fatalf("the recording failed or has private values: %v\n%s", err, out)
	}
	out = run("simulate --replay " + recording + " --why " + move[1])
	expect(out, move[1]+" went to "+move[2])
	expect(out, `Replayed \d+ decisions: all are the same`)
	run("stack rm --wait what")
}
