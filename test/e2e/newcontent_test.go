package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// New content under the same name rolls out and comes back with a rollback, and goes with its stack. The
// names of a Compose file that a cluster has no place for still lead to the service.
func TestNewContentAndOtherNames(t *testing.T) {
	c := sharedCluster(t)
	password := writeFile(t, "password", "one")
	file := writeFile(t, "compose.yml", fmt.Sprintf(`name: vault
services:
  web.app:
    image: %s:1
    container_name: front
    links: ["web.app:linked"]
    secrets: [password]
    deploy: {update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}
secrets:
  password: {file: %s}
`, c.witness, password))
	run := func(says string, args ...string) {
		t.Helper()
		if out := c.miniswarm(t, "vm1", args...); !strings.Contains(out, says) {
			t.Fatalf("%v does not print %q:\n%s", args, says, out)
		}
	}
	reads := func(want string) (r replica) {
		t.Helper()
		eventually(t, "the replica reads "+want, stepTimeout, func() error {
			all, err := c.checkConverged(t.Context(), "vault_web-app", 1)
			if err != nil {
				return err
			}
			r = all[0]
			out, err := c.Output(t.Context(), r.host, "docker", "exec", r.id, "/witness", "file", "/run/secrets/password")
			if err != nil || !strings.Contains(out, `"`+want+`"`) {
				return fmt.Errorf("%s %w", out, err)
			}
			return nil
		})
		return r
	}
	write := func(content string) {
		t.Helper()
		if err := os.WriteFile(password, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	deploy := []string{"stack", "deploy", "--detach", "-c", file}
	run("Creating secret vault_password", deploy...)
	r := reads("one")
	for _, name := range []string{"web.app", "front", "linked"} {
		eventually(t, name+" leads to the service", stepTimeout, func() error {
			_, err := c.Output(t.Context(), r.host, "docker", "exec", r.id, "/witness", "get", "http://"+name+":8000/")
			return err
		})
	}
	first := strings.TrimSpace(c.miniswarm(t, "vm1", "secret", "inspect", "--format", "{{.ID}}", "vault_password"))

	write("two")
	run("secret vault_password would get new content", append(deploy, "--dry-run")...)
	run("Updating secret vault_password: new content", deploy...)
	reads("two")
	run("", "service", "rollback", "--detach", "vault_web-app")
	reads("one")

	write("three")
	run("Updating service vault_web-app", "secret", "update", "--detach", "vault_password", password)
	reads("three")
	run("", "secret", "inspect", first) // a rollback returns to it

	run("", "stack", "rm", "--wait", "vault")
	if out, err := c.tryMiniswarm(t, "vm1", "secret", "inspect", first); err == nil {
		t.Errorf("an earlier version outlives its stack:\n%s", out)
	}
}
