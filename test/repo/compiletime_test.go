package repo

import (
	"os/exec"
	"strings"
	"testing"
)

// cluster/trees.go says why. One field or inlined method that exposes a tree adds minutes to a first build and test.
func TestOnlyPackageClusterCompilesItsTrees(t *testing.T) {
	for pkg, want := range map[string]bool{"./cluster": true, "./orchestrator": false, "./raftstore": false} {
		archive, err := exec.CommandContext(t.Context(), "go", "list", "-export", "-f", "{{.Export}}", pkg).Output()
		if err != nil {
			t.Fatalf("go list %s: %v", pkg, err)
		}
		if got := strings.Contains(read(t, strings.TrimSpace(string(archive))), "tidwall/btree.(*"); got != want {
			t.Errorf("%s has methods of the B-trees: %t, want %t", pkg, got, want)
		}
	}
}
