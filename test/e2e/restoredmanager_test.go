package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A manager boots from an older copy of its state directory, and later from the same copy again.
func TestManagerRestoredFromASnapshot(t *testing.T) {
	c := ownCluster(t, "restored", lab.Options{Nodes: 3, Managers: 3, Cluster: true})
	host, snapshot := c.others(c.currentLeader(t))[0], t.TempDir()
	dir := filepath.Join(c.Dir(), host, "miniswarm")
	awaitManager := func() {
		t.Helper()
		c.waitForOutput(t, host, "node ls", "Leader")
		c.waitReachable(t, 3)
		c.waitAllReady(t)
	}
	c.typed(t, "service create --detach --name db --mount src=data,dst=/data --constraint node.hostname=="+host,
		c.witness+":1")
	c.waitRunning(t, "db", 1)
	must(t, c.StopDaemon(t.Context(), host))
	c.runScript(t, host, fmt.Sprintf("cp -a %q/. %q", dir, snapshot))
	must(t, c.StartDaemon(t.Context(), host))
	awaitManager()

	for _, name := range []string{"first", "second"} {
		c.miniswarm(t, host, "config", "create", name, writeFile(t, name, "text"))
		c.waitForOutput(t, host, "config ls", name)
		must(t, c.StopDaemon(t.Context(), host))
		c.runScript(t, host, fmt.Sprintf("cd %q; rm -r ./*; cp -a %q/. .", dir, snapshot))
		must(t, c.Fail(t.Context(), host))
		must(t, c.Start(t.Context(), host))
		c.waitForOutput(t, host, "config ls", name)
		awaitManager()
		c.waitRunning(t, "db", 1)
		t.Log(c.runScript(t, host, "ls "+dir)) // no raft.former if the leader has changed meanwhile
	}

	// From here on, a change needs the restored manager.
	must(t, c.Fail(t.Context(), c.others(host)[0]))
	eventually(t, "a change succeeds", stepTimeout, func() error {
		_, err := c.tryMiniswarm(t, host, "node", "update", "--label-add", "restored=yes", host)
		return err
	})
}
