package e2e

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A database keeps its writes through scaling, a rejoin, a recovery from an older backup, and the loss of its node.
func TestAReplicaStartsWithItsDataOrWaits(t *testing.T) {
	c := ownCluster(t, "keeps", lab.Options{Nodes: 3})
	c.managers, c.workers = []string{"vm1"}, []string{"vm2", "vm3"}
	c.createCluster(t)
	backup := t.TempDir() + "/backup"
	key := writeFile(t, "key", "a passphrase")
	write := func(text string) { c.typed(t, "service cp", writeFile(t, "note", text), "db.1:/data/") }
	expect := func(text, host string) {
		t.Helper()
		c.untilPrinted(t, "service exec db /witness file /data/note", text)
		if got := c.waitRunning(t, "db", 1)[0].host; got != host {
			t.Fatalf("db runs on %s, want %s", got, host)
		}
	}
	create := "service create --user 0 --update-monitor 1s --mount src=data,dst=/data"
	c.typed(t, create+" --name db --constraint node.hostname==vm2", c.witness+":1")
	c.typed(t, "service update --constraint-rm node.hostname==vm2 db")

	c.typed(t, "service scale --dry-run db=3") // the volume is still empty
	write("first")
	c.exits(t, 1, "service scale db=3", "only on vm2", "node.hostname==vm2", "--replicas-max-per-node 1")
	c.exits(t, 1, "service update --constraint-add node.hostname==vm3 db", "which has its volume data")
	c.typed(t, "service update --constraint-rm node.hostname==vm3 db")
	expect("first", "vm2")

	c.miniswarm(t, "vm2", "leave")
	token := strings.TrimSpace(c.typed(t, "token -q worker"))
	c.miniswarm(t, "vm2", "join", "--advertise-addr", "eth0", "--token", token, c.addr("vm1", 2377))
	expect("first", "vm2")
	if list := c.typed(t, "volume ls -q"); strings.TrimSpace(list) != "data" {
		t.Errorf("the volumes are %q", list)
	}

	c.typed(t, "backup --key-file", key, backup)
	c.typed(t, "volume move data vm3")
	write("second")
	c.typed(t, "leave --force")
	c.typed(t, "recover --advertise-addr eth0 --key-file", key, "--from", backup)
	c.untilPrinted(t, "volume ls", "outdated, moved to vm3")
	expect("second", "vm3")

	c.typed(t, "volume rm --outdated data")
	inject(t, c.Fail, "vm3")
	c.untilPrinted(t, "service ps --no-trunc db", "the node is down")
	c.typed(t, "node rm --force vm3")
	c.untilPrinted(t, "service ps --no-trunc db", "which was removed")
	c.exits(t, 1, "service update --force db", "volume rm --force")
	c.exits(t, 1, "volume rm data", "service db waits for")
	c.typed(t, "volume rm --force data")
	c.waitRunning(t, "db", 1)
}

func TestADataSetOnEveryNodeIsRead(t *testing.T) {
	c := sharedCluster(t)
	dir := t.TempDir()
	c.runOn(t, "vm1", "sh", "-ec", "cd "+dir+"; echo rows >set; chmod 755 .; tar cf /tmp/set.tar .")
	for _, host := range []string{"vm2", "vm3"} {
		c.typed(t, "volume import dataset", host, "-i", "/tmp/set.tar")
	}
	c.typed(t, "service create -d --name reader --replicas 4 --mount src=dataset,dst=/data,ro", c.witness+":1")
	if hosts := replicasPerHost(c.waitRunning(t, "reader", 4)); hosts["vm2"] != 2 || hosts["vm3"] != 2 {
		t.Errorf("the readers run on %v", hosts)
	}
}
