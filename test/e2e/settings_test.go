package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// A misspelled setting gets a warning from every command that could store it. Flags set and clear settings.
func TestSettings(t *testing.T) {
	c := sharedCluster(t)
	says := func(line string, want ...string) {
		t.Helper()
		// Warnings go to standard error, and doctor ends with 1 if it has any.
		out, err := c.Output(t.Context(), "vm1", "sh", "-c", c.binary+" "+line+" 2>&1; true")
		for _, text := range want {
			if err != nil || !strings.Contains(out, text) {
				t.Errorf("%s does not print %q: %v\n%s", line, text, err, out)
			}
		}
	}
	file := writeFile(t, "compose.yml", fmt.Sprintf(`
services:
  web:
    image: %s:1
    labels: {miniswarm.priviliged: "true"}
    deploy: {replicas: 0, labels: {miniswarm.shedule: "0 3 * * *"}}
`, c.witness))
	both := []string{"did you mean miniswarm.schedule?", "did you mean miniswarm.privileged?"}
	says("stack deploy --dry-run -c "+file+" app", both...)
	says("stack deploy --detach -c "+file+" app", both...)
	says("service update --dry-run --label-add miniswarm.colour=red app_web", `"miniswarm.colour" has no effect`)
	says("doctor", append(both, "\n  cluster, labels:\n")...)
	says("node update --dry-run --label-add miniswarm.alow=gpus vm2", "did you mean miniswarm.allow?")

	const labels = "node inspect vm2 --format '{{json .Spec.Labels}}'"
	c.typed(t, "node update --allow GPUs vm2")
	says(labels, `"miniswarm.allow":"gpus"`)
	for range 2 {
		c.typed(t, "node update --allow none vm2")
	}
	if out := c.typed(t, "node inspect vm2"); strings.Contains(out, "miniswarm.allow") {
		t.Errorf("the label is still there:\n%s", out)
	}
	says("info", "\n  strategy: spread\n", "\n  rebalance-after: 5m\n")
}
