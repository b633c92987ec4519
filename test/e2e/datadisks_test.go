package e2e

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// diskStack has a project on vm1, whose ./data is a link into a disk that vm2 lacks.
type diskStack struct {
	*testCluster
	t                                    *testing.T
	root, volume, deploy, backup, shared string
}

func newDiskStack(t *testing.T, name, mount, labels string) diskStack {
	return diskStackOn(t, ownCluster(t, name, lab.Options{Nodes: 2, Managers: 1, Cluster: true}), mount, labels)
}

func diskStackOn(t *testing.T, c *testCluster, mount, labels string) diskStack {
	c.waitAllReady(t)
	s := diskStack{testCluster: c, t: t, root: c.hostLocalPath(t), shared: t.TempDir()}
	s.volume = hostdata.Name("app", s.root+"/app/data")
	s.deploy = "stack deploy app -c " + s.root + "/app/compose.yaml"
	s.backup = fmt.Sprintf("backup --all --key-file %s/key %[1]s/", s.shared)
	file := fmt.Sprintf(`services:
  db:
    image: %s:1
    command: count /data
    user: "0"
    stop_grace_period: 1s
    volumes: [%s]
    deploy: {labels: {%s}}
`, c.witness, mount, labels)
	if err := os.WriteFile(s.shared+"/compose.yaml", []byte(file), 0o644); err != nil {
		t.Fatal(err)
	}
	s.sh("mkdir app disk device; mount -t tmpfs tmpfs device; mount --bind device disk; mkdir disk/db; " +
		"echo first >disk/db/note; ln -s ../disk/db app/data; cp " + s.shared + "/compose.yaml app")
	s.sh("umask 077; head -c 32 /dev/urandom | base64 >" + s.shared + "/key")
	return s
}

func (s diskStack) sh(script string) string {
	s.t.Helper()
	return s.runScript(s.t, "vm1", "cd "+s.root+"; "+script)
}

func (s diskStack) stop() {
	s.exits(s.t, 0, "service scale app_db=0")
	eventually(s.t, "the replica has stopped", wait.Limit, func() error { return s.checkContainers(s.t.Context()) })
}

func TestUnmountedDataDisk(t *testing.T) {
	c := ownCluster(t, "disk", lab.Options{Nodes: 2, Managers: 1})
	c.downgrade(t, "vm1", releasedBinary(t, level7Release), level7Release)
	c.createCluster(t)
	s := diskStackOn(t, c, "./data:/data", "")
	s.exits(t, 0, s.deploy)
	before := s.waitRunning(t, "app_db", 1)
	s.upgrade(t, "vm1", level7Release)
	s.waitUpgraded(t)
	s.exits(t, 0, s.deploy, "unchanged")
	expectSameContainers(t, before, s.waitRunning(t, "app_db", 1))

	const absent = "is not mounted"
	deployAndWait := func() {
		s.exits(t, 0, s.deploy+" --detach")
		s.waitForOutput(t, "vm1", "service ps --no-trunc -f desired-state=running app_db", absent)
	}
	s.stop()
	s.sh("umount disk")
	s.restartAfter(t, "vm1", "true")
	s.waitAllReady(t)
	deployAndWait()
	s.exits(t, 0, "stack rm app")
	deployAndWait()
	s.sh("mkdir disk/db") // it fails if a deployment has created it
	s.sh("mount --bind device disk")
	s.waitRunning(t, "app_db", 1)
	s.exits(t, 0, "volume copy -q "+s.volume+" vm2")

	s.stop()
	s.sh("umount disk")
	s.exits(t, 0, "service scale -d app_db=1")
	s.waitForOutput(t, "vm1", "service ps --no-trunc -f desired-state=running app_db", absent)
	s.exits(t, 1, s.backup+"1", "incomplete", absent)
	s.exits(t, 1, "volume move "+s.volume+" vm2", absent)
	s.exits(t, 1, "volume copy --force "+s.volume+" vm2", absent)
	s.exits(t, 1, "volume export "+s.volume+" -o "+s.shared+"/tar", absent)
	s.sh(regexp.MustCompile(`rm /[^']+`).FindString(s.exits(t, 0, "service ps --no-trunc app_db")))
	s.waitRunning(t, "app_db", 1)
	s.exits(t, 0, s.backup+"2")
}

func TestLinkedHostPath(t *testing.T) {
	s := newDiskStack(t, "link", "./data:/data", "")
	expectOnDisk := func(text string) { expectParts(t, s.sh("test -L app/data; cat device/db/note"), text) }
	s.exits(t, 0, s.deploy)
	s.waitForOutput(t, "vm1", "volume ls", s.volume)
	s.exits(t, 0, s.backup+"1")
	s.stop()
	s.sh("echo damaged >disk/db/note")
	s.exits(t, 0, fmt.Sprintf("volume import --force %s vm1 --from-backup %s/1 --key-file %[2]s/key", s.volume, s.shared),
		"disk/db.replaced-TIME")
	expectOnDisk("first")
	s.exits(t, 0, s.deploy)

	move := "volume move -q " + s.volume
	s.exits(t, 0, move+" vm2")
	s.runScript(t, "vm2", "echo second >"+s.root+"/app/data/note")
	s.exits(t, 0, move+" vm1")
	expectOnDisk("second")

	// The disk fails, and returns later.
	s.exits(t, 0, "volume copy -q "+s.volume+" vm2")
	s.sh("umount --lazy disk")
	s.exits(t, 0, move+" vm2 --from-copy --force")
	s.runScript(t, "vm2", "echo third >"+s.root+"/app/data/note")
	s.exits(t, 1, move+" vm1", "is not mounted")
	s.exits(t, 1, move+" vm1 --from-copy --force", "is not mounted")
	s.sh("mount --bind device disk")
	s.exits(t, 0, "volume copy -q "+s.volume+" vm1")
	s.exits(t, 0, move+" vm1 --from-copy --force")
	expectOnDisk("third")
}

func TestIncludedSystemPath(t *testing.T) {
	s := newDiskStack(t, "media", "/run/media/me/a:/data, /run/media/me/b:/other", "miniswarm.backup.include: /data")
	s.sh("mkdir -p /run/media/me/a /run/media/me/b; mount --bind device /run/media/me/a")
	s.exits(t, 0, s.deploy, "/data: host path /run/media/me/a, ", ", in backups")
	name := hostdata.Name("app", "/run/media/me/a")
	s.waitForOutput(t, "vm1", "volume ls", name)
	s.exits(t, 1, s.backup+"1", "to save /run/media/me/b", "miniswarm.backup.include", "miniswarm.backup.exclude: /other")
	s.exits(t, 0, "service update -d app_db --backup-exclude /other")
	s.exits(t, 0, s.backup+"1")
	s.exits(t, 0, fmt.Sprintf("volume import copy vm1 --from-volume %s --from-backup %s/1 --key-file %[2]s/key",
		name, s.shared))
	expectParts(t, s.typed(t, "volume export copy -o -"), "first")
}
