package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

func expectNone(t *testing.T, out string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(out, part) {
			t.Errorf("unexpected %q in:\n%s", part, out)
		}
	}
}

// A moved tag restarts only the services without pull_policy, and the command says where it is the only reason.
func TestMovedTag(t *testing.T) {
	c := sharedCluster(t)
	release := func(version string) (file string) {
		dir := filepath.Dir(writeFile(t, "Dockerfile", "FROM "+c.witness+":1\nENV BUILD="+version))
		image, err := c.BuildImage(t.Context(), "vm1", dir, "moving:1")
		if err != nil {
			t.Fatal(err)
		}
		c.runOn(t, "vm1", "docker", "rmi", image)
		return writeFile(t, "compose.yml", fmt.Sprintf(`services:
  cache: &base {image: %q, deploy: {update_config: {monitor: 1ms}}}
  queue: *base
  db: {<<: *base, pull_policy: missing}
  web: {<<: *base, environment: [VERSION=%s]}
`, image, version))
	}
	const note, line = "its replicas are replaced only because the tag", "moving:1 has a new image"
	c.printed(t, "stack", "deploy", "-c", release("1"), "moved")
	file := release("2")
	dry := c.printed(t, "stack", "deploy", "--dry-run", "-c", file, "moved")
	expectParts(t, dry, "moved_db would not change", "note: "+note, "pull_policy: missing")
	out := c.printed(t, "stack", "deploy", "-c", file, "moved")
	expectParts(t, out, "moved_db is unchanged", line)
	expectNone(t, out, "pull_policy")
	if strings.Count(dry, note) != 2 || strings.Count(out, line) != 1 {
		t.Errorf("want notes for cache and queue, then one line for both:\n%s%s", dry, out)
	}
	expectParts(t, c.printed(t, "stack", "deploy", "--resolve-image=always", "-c", file, "moved"), line)

	dir := filepath.Dir(writeFile(t, "Dockerfile", "FROM "+c.witness+":1"))
	pushed, err := c.BuildImage(t.Context(), "vm1", dir, "moving:1")
	if err != nil {
		t.Fatal(err)
	}
	c.miniswarm(t, "vm1", "image", "push", pushed)
	defer c.miniswarm(t, "vm1", "image", "rm", pushed)
	expectNone(t, c.printed(t, "stack", "deploy", "--dry-run", "-c", file, "moved"), "moved_db would not change")
}

// An init step with replicas is restarted. It gets its advice also if it exits after it has counted as running, and
// following the hint works.
func TestInitStepAdvice(t *testing.T) {
	c := sharedCluster(t)
	deploy := func(restart string) string {
		return c.printed(t, "stack", "deploy", "steps", "-c", writeFile(t, "compose.yml", fmt.Sprintf(`services:
  app: {image: "%[1]s:1", command: "hold :80", stop_grace_period: 1s}
  init: {image: "%[1]s:1", command: work 7s, scale: 2, %[2]s}
  slow: {image: "%[1]s:1", command: work 18s, depends_on: [app, init], deploy: {mode: replicated-job}}
`, c.witness, restart)))
	}
	out := deploy("")
	expectParts(t, out, "services.init: exited with code 0", `set restart: "no"`)
	expectNone(t, out, "services.app:", "services.slow:")
	eventually(t, "doctor gives the advice too", stepTimeout, func() error {
		if s := c.run(t.Context(), t, "vm1", nil, "doctor"); !strings.Contains(s.out, "should run once") {
			return fmt.Errorf("it prints:\n%s", s.out)
		}
		return nil
	})
	expectNone(t, deploy(`restart: "no"`), "exited with code 0")
}

func TestVolumeHidesBuiltFiles(t *testing.T) {
	c := ownCluster(t, "hidden", lab.Options{Nodes: 1})
	c.miniswarm(t, "vm1", "init", "--advertise-addr", "eth0")
	dir := t.TempDir()
	deploy := func(code, css, volume string) string {
		for name, text := range map[string]string{
			"Dockerfile": "FROM " + c.witness + ":1\nCOPY code /\nCOPY app.css /static/\n",
			"code":       code,
			"app.css":    css,
			"compose.yml": fmt.Sprintf(`services:
  web: {build: ., volumes: ["%[1]s:/static"], deploy: {update_config: {monitor: 1ms}}}
volumes: {%[1]s: {}}`, volume),
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		return c.printed(t, "stack", "deploy", "-c", filepath.Join(dir, "compose.yml"), "site")
	}
	expectNone(t, deploy("1", "red", "static"), "hides")
	expectNone(t, deploy("2", "red", "static"), "hides")
	expectParts(t, deploy("2", "tan", "static"), "volume site_static hides", "/static/app.css")
	expectParts(t, c.miniswarm(t, "vm1", "service", "exec", "site_web.1", "/witness", "file", "/static/app.css"), "red")
	expectNone(t, deploy("2", "blue", "fresh"), "hides")
}
