package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// The only manager recovers from damaged files, and keeps its containers.
func TestRecoverWithDamagedFiles(t *testing.T) {
	c := ownCluster(t, "damaged", lab.Options{Nodes: 1, Managers: 1, Cluster: true})
	c.waitAllReady(t)
	c.miniswarm(t, "vm1", "network", "create", "--driver", "overlay", "app")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--replicas", "2", "--network", "app",
		"--publish", "8080:8000", c.witness+":1")
	old := c.waitRunning(t, "w", 2)
	file, keyFile := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(keyFile, []byte(backup.NewRecoveryKey().Text()), 0o600); err != nil {
		t.Fatal(err)
	}
	c.miniswarm(t, "vm1", "backup", "--key-file", keyFile, file)
	empty := func(path string) error { return os.Truncate(path, 0) }
	damage := func(how func(path string) error, names ...string) {
		t.Helper()
		err := c.StopDaemon(t.Context(), "vm1")
		for _, name := range names {
			err = errors.Join(err, how(filepath.Join(c.Dir(), "vm1", "miniswarm", name)))
		}
		if err := errors.Join(err, c.StartDaemon(t.Context(), "vm1")); err != nil {
			t.Fatal(err)
		}
	}

	damage(empty, "state.json", "raft.key")
	t.Log(c.miniswarm(t, "vm1", "recover", "--from", file, "--key-file", keyFile))
	c.waitAllReady(t)
	c.waitRouted(t, old, 8080, "vm1")
	expectSameContainers(t, old, c.waitRunning(t, "w", 2))

	damage(os.Remove, "state.json")
	if _, err := c.tryMiniswarm(t, "vm1", "leave", "--force"); err == nil {
		t.Error("leave takes the containers of a manager that can be recovered for leftovers")
	}
	if out := c.miniswarm(t, "vm1", "init", "--force-new-cluster", "--autolock"); !strings.Contains(out, "SWMKEY-1-") {
		t.Errorf("init prints no unlock key:\n%s", out)
	}
	c.waitAllReady(t)
	c.waitRouted(t, old, 8080, "vm1")
	expectSameContainers(t, old, c.waitRunning(t, "w", 2))

	damage(empty, "state.json")
	c.miniswarm(t, "vm1", "leave", "--force")
	if all, err := c.taskContainers(t.Context(), "vm1", true); err != nil || len(all) > 0 {
		t.Errorf("%d containers are left after leave (%v)", len(all), err)
	}

	// A machine that has lost its whole state is in no cluster, but its containers still run.
	c.miniswarm(t, "vm1", "init", "--advertise-addr", c.addr("vm1", 2377))
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--publish", "8080:8000", c.witness+":1")
	c.waitRunning(t, "w", 1)
	damage(os.RemoveAll, "state.json", "certificates", "raft", "raft.key", "agent")
	d, err := c.doctor(t, "vm1")
	if err := errors.Join(err, d.check(wantFinding{"vm1", "leftovers", "warning", "still run: w.1."})); err != nil {
		t.Error(err)
	}
	expectParts(t, c.miniswarm(t, "vm1", "leave", "--force"), "was not in a cluster")
	left, err := c.Output(t.Context(), "vm1", "sh", "-c", "docker ps -a; docker network ls; nft list tables")
	if err != nil || strings.Contains(left, "w.1.") || strings.Contains(left, "ingress") ||
		strings.Contains(left, "ip miniswarm") {
		t.Errorf("left after leave (%v):\n%s", err, left)
	}
	if _, err := c.tryMiniswarm(t, "vm1", "leave", "--force"); err == nil {
		t.Error("leave succeeds with nothing to remove")
	}
}
