package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// A user's directory and file go through every kind of transfer, and none of the user's files is deleted.
func TestTransferringHostPaths(t *testing.T) {
	c := ownCluster(t, "paths", lab.Options{Nodes: 3, Managers: 1, Cluster: true})
	c.waitAllReady(t)
	c.allowSilence(t)
	home := c.hostLocalPath(t) + "/alice"
	app := home + "/app"
	on := func(host, script string) string { t.Helper(); return c.runScript(t, host, "cd "+app+"; "+script) }
	c.runScript(t, "vm1", "mkdir -p "+app+"/data; chown -R 12:34 "+home+"; chmod 700 "+home)
	on("vm1", "echo one >app.conf; echo first >data/note")
	setOthers := func(availability string) {
		for _, host := range c.workers {
			c.typed(t, "node update --availability "+availability+" "+host)
		}
	}
	setOthers("pause")
	c.exits(t, 0, fmt.Sprintf("service create -q --name db --user 0 --stop-grace-period 1s "+
		"--mount type=bind,src=%s/data,dst=/data --mount type=bind,src=%[1]s/app.conf,dst=/app.conf,ro %s:1 count /data",
		app, c.witness))
	setOthers("active")
	c.exits(t, 0, fmt.Sprintf(`service update -d db --label-add miniswarm.backup.exclude=/data --label-add %s=`+
		`[{"Volume":"data","Path":"%s/data"},{"Volume":"conf","Path":"%[2]s/app.conf","File":true,"ReadOnly":true}]`,
		cluster.LabelHostData, app))
	awaitRegistered := func() {
		eventually(t, "both paths are volumes", wait.Limit, func() error {
			_, err := c.Output(t.Context(), "vm1", "sh", "-ec",
				"docker volume inspect data conf; "+c.binary+" volume inspect data conf")
			return err
		})
	}
	awaitRegistered()
	on("vm1", "docker volume rm data")
	awaitRegistered()
	c.exits(t, 0, "volume ls")

	c.exits(t, 1, "node update --availability drain --move-volumes vm1", "miniswarm volume move data NODE")
	c.exits(t, 1, "volume move conf vm2", "miniswarm volume move data NODE")
	move := func(to string, parts ...string) {
		t.Helper()
		c.exits(t, 0, "volume move -q data "+to, append(parts, "db.1 runs on "+strings.Fields(to)[0])...)
	}
	move("vm2")
	expectParts(t, on("vm2", "cat app.conf data/note; stat -c %u:%g:%a .."), "one", "first", "12:34:700")
	c.exits(t, 0, "volume rm --outdated data")
	on("vm1", "echo edited >>data/note")
	move("vm1", app+"/data.replaced-TIME")
	expectParts(t, on("vm1", "cat data.replaced-*/note app.conf.replaced-*"), "edited", "one")
	c.untilPrinted(t, "doctor", `earlier files in host paths: .*\.replaced-\S+ on vm1`)
	expectNone(t, on("vm1", "cat data/note"), "edited")
	on("vm2", "echo stale >>app.conf")
	move("vm2")
	expectParts(t, on("vm2", "cat app.conf.replaced-*"), "stale")
	expectNone(t, on("vm2", "ls"), "data.replaced")

	archive := filepath.Join(t.TempDir(), "tar")
	c.exits(t, 0, "volume export data -o "+archive+".data", "paused")
	c.exits(t, 0, "volume export conf -o "+archive+".conf")

	// On vm3, the directory is a new disk.
	c.runScript(t, "vm3", "mkdir -p "+app+"/data")
	on("vm3", "mount -t tmpfs tmpfs data; mkdir data/lost+found")
	c.exits(t, 0, "volume copy -q conf vm3", "is not copied")
	c.exits(t, 0, "volume copy -q data vm3")
	on("vm2", "sed -i s/one/two/ app.conf; echo second >data/note")
	c.exits(t, 0, "volume copy -q data vm3")
	move("vm3 --from-copy --force")
	expectParts(t, on("vm3", "cat app.conf data/note"), "two", "second")

	move("vm2")
	c.exits(t, 1, "volume move data vm3", "mount point with files")
	c.exits(t, 0, "service scale db=0")
	eventually(t, "the replica has stopped", wait.Limit, func() error { return c.checkContainers(t.Context()) })
	c.exits(t, 1, "volume import data vm2 -i "+archive+".data", "--force")
	c.exits(t, 1, "volume import --force conf vm2 -i "+archive+".data", "one regular file")
	for _, name := range []string{"data", "conf"} {
		c.exits(t, 0, "volume import --force "+name+" vm2 -i "+archive+"."+name, ".replaced-TIME")
	}
	expectParts(t, on("vm2", "cat app.conf data/note"), "one", "first")
	c.exits(t, 0, "service rm db")
	c.exits(t, 0, "volume export data --node vm3 -o "+archive)
	expectNone(t, on("vm3", "tar -tf "+archive+"; ls -A"), ".miniswarm")
	c.exits(t, 1, "volume move data vm1", "only while a service mounts it")
}
