package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// A volume is deleted behind the cluster's back. Its standby copy survives that, and brings the data back.
func TestAMissingVolumeComesBackFromItsCopy(t *testing.T) {
	c := sharedCluster(t)
	run := func(line string, fails bool, parts ...string) {
		t.Helper()
		out, err := c.Output(t.Context(), "vm1", "sh", "-c", "timeout 90 "+c.binary+" "+line+" 2>&1")
		t.Logf("$ miniswarm %s\n%s %v", line, out, err)
		for _, part := range append(parts, "") {
			if (err != nil) != fails || !strings.Contains(fmt.Sprint(out, err), part) {
				t.Fatalf("want %q and failure %t", part, fails)
			}
		}
	}
	prune := func() {
		t.Helper()
		eventually(t, "the volume is deleted", stepTimeout, func() error {
			if _, err := c.tryDocker(t, "vm2", "container", "prune", "-f"); err != nil {
				return err // the engine fails if the agent removes a container meanwhile
			}
			_, err := c.tryDocker(t, "vm2", "volume", "rm", "lost")
			return err
		})
		eventually(t, "vm2 has reported that", stepTimeout, func() error {
			if out := c.miniswarm(t, "vm1", "volume", "ls"); strings.Contains(out, "current") {
				return fmt.Errorf("the list is %s", out)
			}
			return nil
		})
	}
	create := "service create --name db --user 0 --update-monitor 1s --mount src=lost,dst=/data "
	journal := c.witness + ":1 journal /data/journal"
	run(create+"--constraint node.hostname==vm2 "+journal, false)
	run("service scale db=0", false)
	prune()
	run("service scale db=1", false, "db.1 starts with an empty volume lost")

	run("volume copy lost vm1", false)
	run("service rm db", false)
	prune()
	run("volume ls", false, "vm2 (missing)", "gone from its node")
	run(create+journal, true, "which no longer has it", "volume move --from-copy lost vm1")
	run("doctor", true, "volume lost is missing")
	run("service update --force db", true, "which no longer has it", "volume rm --force --node vm2 lost")
	run("volume rm --node vm2 lost", true, "service db waits for")
	run("node update --availability pause vm1", false) // the steps below need the new volume on vm2
	run("node update --availability pause vm3", false)
	run("volume rm --force --node vm2 lost", false)
	c.waitRunning(t, "db", 1)
	run("node update --availability active vm1", false)
	run("volume copy lost vm1", true, "is of an earlier volume")
	run("volume move lost vm1", true, "is of an earlier volume")

	run("service scale db=0", false)
	prune()
	run("service scale db=1", true, "which no longer has it")
	run("volume move --from-copy lost vm1", false)
	run("service scale db=1", false)
}
