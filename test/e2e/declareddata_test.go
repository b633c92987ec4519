package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// exits runs a command on vm1, and checks its exit code and output.
func (c *testCluster) exits(t *testing.T, code int, command string, parts ...string) string {
	t.Helper()
	r := c.run(t.Context(), t, "vm1", nil, strings.Fields(command)...)
	t.Logf("$ miniswarm %s\n%s%s", command, r.out, r.err)
	if r.code != code {
		t.Fatalf("exit code %d, want %d", r.code, code)
	}
	expectParts(t, r.out+r.err, parts...)
	return r.out + r.err
}

// hostLocalPath returns a path that leads into each host's own /etc, which is not on the engine's file system.
func (c *testCluster) hostLocalPath(t *testing.T) string {
	t.Helper()
	c.onAllHosts(t, "mkdir /etc/host-local")
	path := filepath.Join(t.TempDir(), "srv")
	if err := os.Symlink("/etc/host-local", path); err != nil {
		t.Fatal(err)
	}
	return path
}

// A directory that miniswarm created moves while a client writes to it.
func TestMovingCreatedDirectories(t *testing.T) {
	c := &carryCluster{testCluster: ownCluster(t, "dirs", lab.Options{Nodes: 3, Managers: 3, Cluster: true})}
	c.managers, c.service = []string{"vm1", "vm2", "vm3"}, "app_db"
	c.waitAllReady(t)
	root := c.hostLocalPath(t)
	dir := root + "/app/data"
	deploy := "stack deploy -q app -c " + c.groupFile(t, `
  db:
    <<: *app
    command: [journal, /data/journal]
    user: "0"
    ports: ["8080:8000"]
    volumes: ["`+dir+`:/data"]
  other: {<<: *app, volumes: ["rows:/rows"]}`)
	c.exits(t, 0, deploy)
	ctx, stop := context.WithCancel(t.Context())
	var client sync.WaitGroup
	client.Go(func() { c.write(ctx, t) })
	defer func() { stop(); client.Wait() }()
	from := c.serves(t, "vm1")
	to := c.other(from)
	third := c.other(from, to)
	c.volume = regexp.MustCompile(`app_\S+-data-\w+`).FindString(c.exits(t, 0, "volume ls"))
	c.exits(t, 0, "volume move -q app_rows "+from)
	c.runScript(t, from, "chown 12:34 "+dir+"; chmod 750 "+dir)

	for _, host := range []string{to, third} {
		c.runScript(t, host, "mkdir -p "+dir+"; echo mine >"+dir+"/file")
	}
	drain, stays := "node update --availability drain --move-volumes --wait "+from, "directory "+dir+" of app_db"
	c.exits(t, 1, drain+" --dry-run", "Would move volume app_rows", stays, "has other files", "would not be drained")
	c.exits(t, 1, drain, "app_other.1 runs on", stays, "has other files", "was not drained")
	if got := c.serves(t, "vm1"); got != from {
		t.Fatalf("db runs on %s", got)
	}

	removeOwn := "cd " + root + "; grep mine app/data/file; rm -r app"
	c.runScript(t, to, removeOwn)
	c.exits(t, 0, drain+" --dry-run", "1 replica would move")
	c.exits(t, 0, drain, "app_db.1 runs on "+to)
	c.serves(t, "vm1")
	expectParts(t, c.runScript(t, to, "stat -c %u:%g:%a "+dir), "12:34:750")
	c.exits(t, 0, "node update --availability active "+from)
	redeploy := func() {
		t.Helper()
		state := func() string {
			return c.typed(t, "service ps -q -f desired-state=running app_db") +
				c.miniswarm(t, "vm1", "service", "inspect", "-f", "{{json .Spec}}", "app_db")
		}
		before := state()
		if c.exits(t, 0, deploy); state() != before {
			t.Errorf("the deployment changed\n%s\nto\n%s", before, state())
		}
	}
	redeploy() // every node has the path
	c.runScript(t, third, removeOwn)
	c.exits(t, 0, "volume move -q "+c.volume+" "+from, "may have writes of its own", "app_db.1 runs on "+from)
	expectNone(t, c.runScript(t, from, "ls "+root+"/app"), "replaced")
	c.serves(t, "vm1")
	c.exits(t, 0, "volume rm --outdated "+c.volume, "That includes the directory")
	c.runScript(t, to, "cd "+root+`; rmdir app; test -z "$(ls -A)"`)
	redeploy() // one node has it

	// The engine's disk has space, but the directory's does not.
	c.runScript(t, to, "mount -t tmpfs -o size=16m tmpfs /etc/host-local")
	c.exits(t, 1, "volume move -q "+c.volume+" "+to, "free some space")
	c.runScript(t, to, `test -z "$(ls -A /etc/host-local)"; umount /etc/host-local`)

	c.exits(t, 0, "volume export "+c.volume+" -o "+filepath.Join(t.TempDir(), "tar"), "paused")
	c.exits(t, 0, "volume copy -q "+c.volume+" "+to, "paused")
	c.exits(t, 0, "volume rm --spare "+c.volume)
	c.runScript(t, to, `test -z "$(ls -A /etc/host-local)"`)

	for _, fault := range []string{"target/activate", "source/finish", "leader/stop"} {
		victim, step, _ := strings.Cut(fault, "/")
		if !t.Run(fault, func(t *testing.T) { c.moveWithFault(t, victim, step) }) {
			return
		}
	}
}

func TestDeclaredDataRefusals(t *testing.T) {
	c := ownCluster(t, "declared", lab.Options{Nodes: 2})
	c.typed(t, "init --advertise-addr eth0 --dispatcher-heartbeat 20s") // see allowSilence
	root := c.hostLocalPath(t)
	c.exits(t, 0, "stack deploy -q dirs -c "+c.groupFile(t, fmt.Sprintf(`
  nested: {<<: *app, volumes: ["%[1]s/outer:/data", "%[1]s/outer/logs:/logs"]}`, root)))
	c.miniswarm(t, "vm2", "join", "--advertise-addr", "eth0",
		"--token", strings.TrimSpace(c.typed(t, "token -q worker")), c.addr("vm1", 2377))
	c.waitAllReady(t)
	c.exits(t, 1, "node update --availability drain --move-volumes vm1",
		"nested or shared directories cannot move")
}
