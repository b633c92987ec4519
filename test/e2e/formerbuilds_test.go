package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Builds do not pile up in the engine that deploys, the cache of both stages still hits, and the user's images stay.
// BuildKit builds where Docker's plugin buildx is installed, and the old builder elsewhere.
func TestBuildsDoNotPileUp(t *testing.T) {
	c := ownCluster(t, "builds", lab.Options{Nodes: 1})
	c.miniswarm(t, "vm1", "init", "--advertise-addr", "eth0")
	ctx, dir, first := t.Context(), t.TempDir(), time.Unix(1e9, 0)
	docker := func(args ...string) string {
		t.Helper()
		return c.runOn(t, "vm1", append([]string{"docker"}, args...)...)
	}
	write := func(name, text string) { must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644)) }
	deployments := 0
	deploy := func(stack, source string, replicas int, lastStep string) error {
		write("Dockerfile", fmt.Sprintf("FROM %[1]s:1 AS base\n"+
			"FROM scratch AS cached\nCOPY library /\nCOPY source /\n"+
			"FROM base\nCOPY library /\nCOPY --from=cached / /stage/\n%[2]s\n", c.witness, lastStep))
		write("compose.yaml", fmt.Sprintf("services: {web: {build: ., deploy: {replicas: %d}}}", replicas))
		write("source", source)
		// No builder's cache looks at the time of a file. So an image has a later time only if the cache has missed.
		write("library", "unchanged")
		at := first.Add(time.Duration(deployments) * time.Hour)
		must(t, os.Chtimes(filepath.Join(dir, "library"), at, at))
		deployments++
		_, err := c.tryMiniswarm(t, "vm1", "stack", "deploy", "-c", filepath.Join(dir, "compose.yaml"), stack)
		return err
	}
	const step = "ENV A=1"
	images := func() string { return docker("image", "ls", "--all") }
	id := func(name string) string { return docker("image", "inspect", "--format", "{{.Id}}", name) }

	must(t, deploy("shop", "1", 0, step))
	docker("tag", "shop_web", "mine:1")
	mine, pulled := id("mine:1"), id(c.witness+":1")
	must(t, deploy("shop", "2", 0, step))
	usual := images()
	expectUsual := func(after string) {
		t.Helper()
		if now := images(); strings.Count(now, "\n") != strings.Count(usual, "\n") {
			t.Fatalf("after %s, the engine has\n%s\nand before it had\n%s", after, now, usual)
		}
	}

	must(t, deploy("pr1", "preview", 0, step))
	c.miniswarm(t, "vm1", "stack", "rm", "pr1")
	c.miniswarm(t, "vm1", "image", "rm", "pr1_web") // the cluster would wait for an hour
	if deploy("shop", "broken", 0, `RUN ["/missing"]`) == nil {
		t.Fatal("a broken build was deployed")
	}
	must(t, deploy("shop", "3", 0, step))
	expectUsual("a preview, a failed build and a change")

	built := id("shop_web")
	if must(t, deploy("shop", "3", 0, step)); id("shop_web") != built {
		t.Error("unchanged files give another image")
	}

	// A build that has run here goes after the node has let go of it.
	must(t, deploy("shop", "4", 1, step))
	must(t, deploy("shop", "5", 0, step))
	c.miniswarm(t, "vm1", "leave", "--force")
	c.miniswarm(t, "vm1", "init", "--advertise-addr", "eth0")
	must(t, deploy("shop", "5", 0, step))
	expectUsual("a build has run on the node")

	engine := c.engine("vm1")
	created, err := engine.ContainerCreate(ctx, &container.Config{Image: "shop_web"}, nil, nil, nil, "")
	must(t, err)
	for _, path := range []string{"/library", "/stage/library"} {
		if stat, err := engine.ContainerStatPath(ctx, created.ID, path); err != nil || !stat.Mtime.Equal(first) {
			t.Errorf("%s does not come from the cache of the first build: %v, %v", path, stat.Mtime, err)
		}
	}
	if id("mine:1") != mine || id(c.witness+":1") != pulled {
		t.Errorf("the user's images have changed:\n%s", images())
	}
}

func TestBuildCleanupKeepsTagsInUse(t *testing.T) {
	c := ownCluster(t, "buildtags", lab.Options{Nodes: 1})
	c.miniswarm(t, "vm1", "init", "--advertise-addr", "eth0")
	docker := func(args ...string) string {
		t.Helper()
		return c.runOn(t, "vm1", append([]string{"docker"}, args...)...)
	}
	deploy := func(stack, tags string) {
		t.Helper()
		file := writeFile(t, "compose.yaml", fmt.Sprintf(`services: {web: {deploy: {replicas: 0},
  build: {dockerfile_inline: "FROM %s:1\nENV A=%s", tags: [%s]}}}`, c.witness, stack, tags))
		c.miniswarm(t, "vm1", "stack", "deploy", "-c", file, stack)
	}
	expectAfterCleanup := func(want ...string) {
		t.Helper()
		deploy("other", "")
		got := strings.Fields(docker("image", "ls", "--format", "{{.Repository}}", "*_web"))
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("the engine has %q, want %q", got, want)
		}
	}
	deploy("used", "")
	deploy("listed", "listed_web")
	docker("create", "--name", "mine", "used_web")
	for _, stack := range []string{"used", "listed"} {
		c.miniswarm(t, "vm1", "stack", "rm", stack)
		c.miniswarm(t, "vm1", "image", "rm", stack+"_web")
	}
	expectAfterCleanup("listed_web", "other_web", "used_web")
	docker("rm", "mine")
	expectAfterCleanup("listed_web", "other_web")
}
