package e2e

import (
	"fmt"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// What replicas write through links, disks, subpaths and nested mounts is back after a move and after a recovery,
// or the command fails and gives advice. TestWrittenFilesComeBack generates many more layouts.
func TestMountLayouts(t *testing.T) {
	c := ownCluster(t, "layouts", lab.Options{Nodes: 3})
	dir := t.TempDir()
	// run runs a script. $M is miniswarm, and "root NAME" prints the root directory of a running container.
	run := func(host, script string, wants ...string) string {
		t.Helper()
		out := c.runScript(t, host, "cd "+dir+"; M="+c.binary+`; exec 2>&1
			root() { echo /proc/$(docker inspect -f {{.State.Pid}} $(docker ps -qf name=$1))/root; }
			`+script)
		t.Logf("%s: %s\n%s", host, script, out)
		expectParts(t, out, wants...)
		return out
	}
	compose := writeFile(t, "compose.yaml", fmt.Sprintf(`x-app: &app {image: "%s:1", user: "0", stop_grace_period: 1s}
services:
  app: {<<: *app, volumes: [./data:/data, ./data/current:/current, ./state.db:/state.db, files:/files]}
  db:
    <<: *app
    volumes: [./data/db:/db, {type: volume, source: files, target: /part, volume: {subpath: a/b}}]
  media: {<<: *app, volumes: [/etc/media:/media]}
volumes: {files: {}}
`, c.witness))
	const (
		deploy   = "$M stack deploy -q -c /etc/app/compose.yaml shop"
		backUp   = "$M backup --all --key-file key "
		forFiles = "for f in app/data/file app/current/file app/state.db app/files/file db/db/file db/part/file " +
			"media/media/thumbs/file; do file=$(root shop_${f%%/*})/${f#*/}; "
	)
	run("vm1", `$M init --advertise-addr eth0 >/dev/null; echo 'a passphrase' >key
		mkdir -p /etc/app/data/v2 /etc/disk; mount -t tmpfs tmpfs /etc/disk; mkdir /etc/disk/db; echo >/etc/disk/real.db
		ln -s /etc/disk/db /etc/app/data/db; ln -s v2 /etc/app/data/current; ln -s ../disk/real.db /etc/app/state.db
		cp `+compose+` /etc/app; `+deploy+`
		mkdir /etc/media/thumbs; mount -t tmpfs tmpfs /etc/media/thumbs; $M service update -q --force shop_media
		`+forFiles+`echo $f >$file; done; test ! -e /etc/media/thumbs/file
		$M token worker | grep -o 'join --token.*' >join`)
	run("vm2", "$M $(cat join)")
	c.managers, c.workers = []string{"vm1"}, []string{"vm2"}
	c.waitAllReady(t)

	data, media := hostdata.Name("shop", "/etc/app/data"), hostdata.Name("shop", "/etc/media")
	fails := func(command string) string { return "if " + command + "; then exit 1; fi" }
	const hidden = "do not see the disk at /etc/media/thumbs"
	expectNone(t, run("vm1", fails(backUp+"whole")+"; test ! -e whole", "/media in service shop_media", hidden),
		"shop_db", "shop_app")
	run("vm1", fails("$M volume copy "+media+" vm2"), "would leave behind /media in service shop_media", hidden)
	run("vm1", "umount /etc/media/thumbs")

	// A link leads to the image, to another mount, and then to files in the container.
	run("vm1", `cd $(root shop_app); ln -s /witness files/program; ln -s /data files/data; ln -s /space files/space
		cd `+dir+"; "+backUp+"harmless; cd $(root shop_app); mkdir space; echo rows >space/file")
	const linked = "link /files/space leads to files outside"
	run("vm1", fails(backUp+"whole"), linked, "miniswarm.backup.exclude: /space")
	run("vm1", fails("$M volume copy "+data+" vm2"), linked)
	run("vm1", "$M service update -q --backup-exclude /space shop_app; $M volume copy -q "+data+" vm2")

	// The database would go on with the files that it has mounted.
	run("vm1", "mkdir /etc/disk/new; ln -sfn /etc/disk/new /etc/app/data/db; "+fails(backUp+"whole")+
		"; ln -sfn /etc/disk/db /etc/app/data/db", "/db in service shop_db", "has changed since")
	expectNone(t, run("vm1", backUp+"whole"), "Warning")
	expectFiles := func(host string) {
		t.Helper()
		for _, name := range []string{"shop_app", "shop_db", "shop_media"} {
			c.waitRunning(t, name, 1)
		}
		run(host, forFiles+"grep -x $f $file; done")
	}
	run("vm1", "$M volume move -q "+data+" vm2; $M volume move -q "+media+" vm2")
	expectFiles("vm2")

	must(t, c.Fail(t.Context(), "vm1"))
	must(t, c.Fail(t.Context(), "vm2"))
	c.managers, c.workers = []string{"vm3"}, nil
	run("vm3", "$M recover --all --advertise-addr eth0 --key-file key --from whole", "recovered with its data")
	expectFiles("vm3")
}
