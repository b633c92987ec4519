package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A server whose stacks have no named volume is lost, and so is the one that replaces it.
func TestRecoverDataOutsideNamedVolumes(t *testing.T) {
	c := ownCluster(t, "stackback", lab.Options{Nodes: 2})
	dir, host := t.TempDir(), "vm1"
	// run runs a script. $M is miniswarm, and "root NAME" prints the root directory of a running container.
	run := func(script string, wants ...string) string {
		t.Helper()
		out, err := c.Output(t.Context(), host, "sh", "-ec", "cd "+dir+"; M="+c.binary+`; exec 2>&1
			root() { echo /proc/$(docker inspect -f {{.State.Pid}} $(docker ps -qf name=$1))/root; }
			`+script)
		t.Logf("%s: %s\n%s", host, script, out)
		if err != nil {
			t.Fatal(err)
		}
		expectParts(t, out, wants...)
		return out
	}
	dockerfile := writeFile(t, "Dockerfile", "FROM "+c.witness+":1\nVOLUME /rows /cached /empty\n")
	image, err := c.BuildImage(t.Context(), host, filepath.Dir(dockerfile), "stackback:1")
	if err != nil {
		t.Fatal(err)
	}
	app := writeFile(t, "app.yml", fmt.Sprintf(`services:
  web: {image: %[1]q, volumes: ["./data:/data", "./app.conf:/app.conf:ro", "/etc/created:/created"]}
  db: {image: %[1]q, deploy: {labels: {miniswarm.backup.exclude: /cached}}}
  pair: {image: %[1]q, deploy: {replicas: 2}}
  each: {image: %[1]q, deploy: {mode: global}}
  idle: {image: %[1]q, volumes: ["./idle:/data"]}
`, image))
	other := writeFile(t, "other.yml",
		fmt.Sprintf(`services: {web: {image: %q, volumes: ["/etc/app/data:/data"]}}`, image))
	const files = "app_web/data app_web/created app_db/rows app_pair.1/rows app_pair.2/rows app_each/rows " +
		"app_idle/rows app_idle/data"
	const forFiles = "for f in " + files + "; do file=$(root ${f%/*})/${f#*/}/file; "
	run(`$M init --advertise-addr eth0 >/dev/null; echo 'a passphrase' >key
		mkdir -p /etc/app/data /etc/app/idle /etc/plain; echo settings >/etc/app/app.conf; cp ` + app + ` /etc/app
		$M stack deploy -c /etc/app/app.yml app; $M stack deploy -c ` + other + ` other
		` + forFiles + `echo $f >$file; done; echo x >$(root app_db)/cached/file
		$M service scale app_idle=0
		$M service create -q --name plain --mount type=bind,src=/etc/plain,dst=/data ` + image)

	run(`$M backup --all --key-file key first || echo exit $?; test ! -e first; $M info | grep Backup`,
		"exit 1", "/data in service plain", "miniswarm.backup.exclude: /data", "Last Complete Backup: none")
	run("$M service rm plain; $M backup --all --key-file key first; $M info | grep Backup", "Last Complete Backup")
	must(t, c.Fail(t.Context(), host))

	host, c.managers, c.workers = "vm2", []string{"vm2"}, nil
	const restore = "$M recover --all --advertise-addr eth0 --key-file key --from "
	run(restore+`first.incomplete --trial || echo exit $?; test ! -e /etc/app; test ! -e /etc/created
		$M leave --force; docker volume rm $(docker volume ls -q)`, "Missing", "exit 1", "-trial from vm1")
	// recoverAfterRefusal follows the printed advice.
	recoverAfterRefusal := func(backup string) {
		t.Helper()
		command := restore + backup + " --replace-volumes"
		run("if " + command + " >refusal 2>&1; then exit 1; fi; cat refusal; grep '^  mv ' refusal | sh -e")
		if out := run(command, "recovered with its data"); strings.Contains(out, "Waiting") {
			t.Error("a service waits")
		}
		run("$M service scale -d app_idle=1")
		for name, replicas := range map[string]int{
			"app_web": 1, "app_db": 1, "app_pair": 2, "app_each": 1, "app_idle": 1, "other_web": 1,
		} {
			c.waitRunning(t, name, replicas)
		}
		run("$M volume ls; "+forFiles+`grep -x $f $file; done; test ! -e $(root app_db)/cached/file
			cat $(root app_web)/app.conf $(root other_web)/data/file`, "settings")
	}
	run("mkdir -p /etc/app/data; echo cloned >/etc/app/app.conf")
	recoverAfterRefusal("first")
	run("cat /etc/app/app.conf.before-recovery; rm /etc/app/app.conf.before-recovery", "cloned")

	run(`echo newer >$(root app_idle)/rows/file; $M service scale app_idle=0; rm /etc/app/idle/file
		for v in $($M volume ls -q | grep idle); do $M volume import $v vm2 --force --from-backup first --key-file key; done
		$M backup --all --key-file key second; $M leave --force`)
	recoverAfterRefusal("second")
}
