package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// A stack is removed and deployed again. Its database returns to its data, and no command parts them without a word.
func TestReplicasFindTheirData(t *testing.T) {
	c := sharedCluster(t)
	says := func(out string, err error, fails bool, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if (err != nil) != fails || !strings.Contains(fmt.Sprint(out, err), part) {
				t.Fatalf("want %q and failure %t, got %s (%v)", part, fails, out, err)
			}
		}
	}
	try := func(line string, more ...string) (string, error) {
		return c.tryMiniswarm(t, "vm1", append(strings.Fields(line), more...)...)
	}
	stack := func(more string) string {
		return writeFile(t, "compose.yml", `
x-service: &service
  image: `+c.witness+`:1
  volumes: ["data:/data"]
volumes: {data: }
services:
  db:
    <<: *service
    deploy: {update_config: {monitor: 1s}}
`+more)
	}
	// The database is created first, and goes where the later service can follow.
	c.typed(t, "stack deploy -d found -c", stack(`
  viewer:
    <<: *service
    depends_on: [db]
    deploy: {placement: {constraints: [node.hostname==vm3]}}
`))
	if db, viewer := c.waitRunning(t, "found_db", 1), c.waitRunning(t, "found_viewer", 1); db[0].host != viewer[0].host {
		t.Fatalf("the services share a volume, and run on %s and %s", db[0].host, viewer[0].host)
	}
	c.typed(t, "service cp", writeFile(t, "note", "my data"), "found_db.1:/data/")

	// The scheduler would prefer any other node.
	c.typed(t, "service create -d --name ballast --constraint node.hostname==vm3", c.witness+":1")
	c.typed(t, "stack rm found")
	c.typed(t, "stack deploy found -c", stack(""))
	c.untilPrinted(t, "service exec found_db /witness file /data/note", "my data")
	c.untilPrinted(t, "service explain found_db", "vm3, which has its volume found_data")
	c.typed(t, "service create --name dump --mode replicated-job --restart-condition none "+
		"--mount source=found_data,target=/data,readonly", c.witness+":1", "file", "/data/note")
	c.untilPrinted(t, "service logs dump", "my data")
	c.typed(t, "service rm dump ballast")

	for range 2 { // the second time, the replica was stranded before the command
		out, err := try("node update --availability drain --wait vm3")
		says(out, err, true, "found_db.1 cannot run: its volume found_data is on vm3", "--move-volumes")
	}
	c.untilPrinted(t, "node update --availability drain --dry-run vm3", "Warning: found_db.1 cannot run")
	out, err := c.Output(t.Context(), "vm1", "sh", "-c", c.binary+" node update --availability drain vm3 2>&1")
	says(out, err, false, "Warning: found_db.1 cannot run")
	c.typed(t, "node update --availability active vm3")

	// A constraint that names another node leaves the replica with its data.
	out, err = try("service update --dry-run --constraint-add node.hostname==vm2 found_db")
	says(out, err, false, "found_db.1 will not start", "volume move found_data")
	// Another service gets a volume of its own there. After that, the name is on two nodes.
	c.typed(t, "service create --name other --update-monitor 1s --constraint node.hostname==vm2 "+
		"--mount source=found_data,target=/data", c.witness+":1")
	// An empty volume is no rival once its node has measured it.
	c.typed(t, "service cp", writeFile(t, "other", "other data"), "other.1:/data/")
	c.typed(t, "service rm other")
	c.typed(t, "stack rm found")
	out, err = try("stack deploy found -c", stack(""))
	says(out, err, true, "does not start without its data", "found_data on each of vm2", "vm3")
	c.typed(t, "volume rm --force --node vm2 found_data")
	c.untilPrinted(t, "service exec found_db /witness file /data/note", "my data")
	c.typed(t, "stack rm found")

	// The node knows the options with which it has created a volume.
	c.docker(t, "vm1", "volume", "create", "-o", "type=tmpfs", "-o", "device=tmpfs", "-o", "o=size=1m", "found_tmp")
	out, err = c.Output(t.Context(), "vm1", "sh", "-c", c.binary+" service create --name cache --update-monitor 1s "+
		"--constraint node.hostname==vm1 --mount source=found_tmp,target=/tmp,volume-driver=local,"+
		"volume-opt=type=tmpfs,volume-opt=device=tmpfs,volume-opt=o=size=9m "+c.witness+":1 2>&1")
	says(out, err, false, "volume found_tmp was created with other driver options (o)")
	c.typed(t, "service rm cache")
	eventually(t, "the container with the volume is gone", stepTimeout, func() error {
		return c.engine("vm1").VolumeRemove(t.Context(), "found_tmp", false) // the cluster does not know it
	})
}
