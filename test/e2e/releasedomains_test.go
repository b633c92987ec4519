package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// The broken version passes its health check, has no visitors, and its domain lets no address of the lab in.
func TestReleaseOutcomeFollowsItsDomain(t *testing.T) {
	c := ownCluster(t, "judged", lab.Options{Nodes: 2})
	c.createCluster(t)
	deploy := func(broken, readyTimeout, flags string, succeeds bool, want ...string) {
		t.Helper()
		file := writeFile(t, "compose.yml", fmt.Sprintf(`name: site
services:
  web:
    image: %s:h1
    environment: {BROKEN: %q}
    deploy:
      update_config: {monitor: 1ms}
      labels:
        miniswarm.domain: site.test:8000
        miniswarm.domain.allow: 192.0.2.1
        miniswarm.domain.log: "true"
        miniswarm.update.ready-timeout: %q
`, c.witness, broken, readyTimeout))
		command := c.binary + " stack deploy --timeout 2m " + flags + " -c " + file + " 2>&1"
		out, err := c.Output(t.Context(), "vm1", "sh", "-c", command)
		t.Log(out, err)
		if (err == nil) != succeeds {
			t.Fatalf("the deployment has ended with %v", err)
		}
		for _, w := range want {
			if !regexp.MustCompile(w).MatchString(fmt.Sprint(out, err)) {
				t.Errorf("the deployment does not say %q", w)
			}
		}
	}
	const (
		history = "stack history site --format {{.Release}}:{{.Outcome}}"
		worse   = `not ready after \S+ GET site.test/ on port 8000 returned status 500`
	)
	deploy("", "5m", "", true, `Release 1 of stack site succeeded in \S+: https://site.test\n<nil>$`)
	deploy("1", "5m", "", false, worse, "miniswarm.update.ready-timeout=off",
		"Release 2 of stack site failed", "miniswarm stack rollback site")
	deploy("1", "5m", "--rollback-on-failure", false, worse, "was rolled back to release 1", "returns 200 OK")
	c.untilPrinted(t, history, `^1:succeeded\n2:failed\n3:succeeded\n<nil>$`)
	deploy("1", "off", "", true, "Updated service site_web: 1/1 running", "Release 4 of stack site succeeded",
		`https://site.test \(unchecked\)`)
	deploy("1", "5m", "", true, "Warning: https://site.test, behind its access restriction, returns 500")

	if log := c.miniswarm(t, "vm1", "domain", "logs", "site.test"); strings.Contains(log, "GET") {
		t.Errorf("the domain's log has requests:\n%s", log)
	}
}
