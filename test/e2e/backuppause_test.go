package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// The copies of a service's volumes agree only if all its replicas were paused at one instant.
func TestBackupPausesReplicasTogether(t *testing.T) {
	c := ownCluster(t, "pause", lab.Options{Nodes: 3, Managers: 1, Cluster: true})
	c.miniswarm(t, "vm1", "service", "create", "-q", "--name", "db", "--mode", "global", "--mount", "src=db,dst=/data",
		c.witness+":1")
	key, file := filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(key, []byte("a passphrase\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.miniswarm(t, "vm1", "backup", "--all", "--key-file", key, file)
	expectParts(t, c.miniswarm(t, "vm1", "backup", "--check", "--key-file", key, file),
		"db on vm1", "db on vm2", "db on vm3")

	paused, resumed := make([]int64, len(c.hosts)), make([]int64, len(c.hosts))
	for i, host := range c.hosts { // they share a clock
		out, err := c.Output(t.Context(), host.Name, "sh", "-c", "docker events --since 1 --until $(date +%s.%N) "+
			"-f event=pause -f event=unpause --format '{{.TimeNano}}' | tail -2")
		if err == nil {
			_, err = fmt.Sscan(out, &paused[i], &resumed[i])
		}
		if err != nil {
			t.Fatalf("the pause on %s: %v\n%s", host.Name, err, out)
		}
	}
	if slices.Max(paused) > slices.Min(resumed) {
		t.Errorf("the pauses do not overlap: they began at %v, and ended at %v", paused, resumed)
	}
}

// A power failure may come during a backup's pause.
func TestHostWithPausedContainerLosesPower(t *testing.T) {
	c := ownCluster(t, "frozen", lab.Options{Nodes: 1, Managers: 1, Cluster: true})
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	if out, err := c.Output(ctx, "vm1", "sh", "-ec", "docker pause $(docker run -d "+c.witness+":1)"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	must(t, c.Fail(ctx, "vm1"))
}
