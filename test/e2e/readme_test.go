package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

func TestReadme(t *testing.T) {
	c := ownCluster(t, "readme", lab.Options{Nodes: 3, Managers: 1, Cluster: true})
	c.waitAllReady(t)
	c.followReadme(t)
}

// followReadme runs the README's example in a copy, because its first command writes beside the source.
func (c *testCluster) followReadme(t *testing.T) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../../examples/prime")); err != nil {
		t.Fatal(err)
	}
	reader := &console{
		testCluster: c.withEnv("DOCKER_BUILDKIT=0", "no_proxy=*"), dir: root,
		// Ties between nodes go by their random ids.
		inLab: strings.NewReplacer(" examples/prime", " "+dir,
			"on vm1:", "on ...:", "on vm2:", "on ...:", "on vm3:", "on ...:"),
	}
	reader.follow(t, "README.md")
}
