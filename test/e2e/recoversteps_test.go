package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Two nodes are lost. Each had a volume of a global service, and one of a service with two replicas. The commands that
// the recovery prints bring back all four, and no service starts without its data.
func TestThePrintedStepsBringEveryVolumeBack(t *testing.T) {
	c := ownCluster(t, "steps", lab.Options{Nodes: 4})
	dir := t.TempDir()
	try := func(host, script string) (string, error) { // $V has the volumes
		return c.Output(t.Context(), host, "sh", "-ec", "cd "+dir+"; miniswarm() { "+c.binary+` "$@"; }
			fails() { if "$@"; then echo "$* has not failed"; exit 1; fi; }
			V=$(docker info -f '{{.DockerRootDir}}')/volumes; exec 2>&1; `+script)
	}
	run := func(host, script string, parts ...string) string {
		t.Helper()
		out, err := try(host, script)
		if t.Logf("%s# %s\n%s", host, script, out); err != nil {
			t.Fatal(err)
		}
		expectParts(t, out, parts...)
		return out
	}
	await := func(host, script string) {
		t.Helper()
		eventually(t, script, stepTimeout, func() error { _, err := try(host, script); return err })
	}
	c.managers, c.workers = []string{"vm1"}, []string{"vm2"}
	c.createCluster(t)
	// Each service creates its journal when it starts, so an import without --force would refuse after an early start.
	journal := " --update-monitor 1s " + c.witness + ":1 journal /data/journal\n"
	run("vm1", `echo 'a passphrase' >key; for n in vm1 vm2; do miniswarm node update --label-add db=yes $n; done
		miniswarm service create -d --name glob --mode global --mount src=glob,dst=/data`+journal+`
		miniswarm service create -d --name slots --replicas 2 --replicas-max-per-node 1 --mount src=slots,dst=/data \
			--constraint node.labels.db==yes`+journal+`
		miniswarm service create -d --name idle --constraint node.hostname==vm1 --mount src=idle,dst=/data`+journal)
	for service, n := range map[string]int{"glob": 2, "slots": 2, "idle": 1} {
		c.waitRunning(t, service, n)
	}
	for _, host := range []string{"vm1", "vm2"} {
		run(host, "for v in glob slots; do echo $v of "+host+" >$V/$v/_data/note; done")
	}
	// The node with the most data is not that of the first replica.
	second := strings.TrimSpace(run("vm1", "miniswarm service ps slots --format '{{.Name}} {{.Node}}' | "+
		"sed -n 's/^slots.2 //p' | head -1"))
	first := map[string]string{"vm1": "vm2", "vm2": "vm1"}[second]
	run(second, "head -c 1000000 /dev/urandom >$V/glob/_data/large")

	// A volume that is deleted at scale 0 makes backups incomplete, until the command in the message has run.
	const backUp = "miniswarm backup --all --no-encrypt-data --key-file key "
	run("vm1", "miniswarm service scale idle=0")
	await("vm1", "docker container prune -f; docker volume rm idle")
	await("vm1", "miniswarm volume ls >list; fails grep idle list")
	said := run("vm1", "fails "+backUp+"whole; test ! -e whole", "volume idle on vm1: the node no longer has it")
	run("vm1", between(said, "on purpose, run '", "'"))
	run("vm1", backUp+"--exclude-volume slots part; miniswarm info | fails grep 'saved by'", "does not count")
	run("vm1", backUp+"whole; miniswarm info", "with 5 volumes, saved by")
	inject(t, c.Fail, "vm1")
	inject(t, c.Fail, "vm2")

	report := run("vm3", "fails miniswarm recover --all --advertise-addr eth0 --key-file key --from whole",
		"some volumes need additional nodes",
		"slots: a replica waits for its volume slots from "+second+";")
	c.managers, c.workers = []string{"vm3"}, []string{"vm4"}
	await("vm3", `miniswarm doctor | grep -e "--label-add db=yes vm3"`)
	fill := strings.NewReplacer("TOKEN", strings.TrimSpace(run("vm3", "miniswarm token -q worker")),
		"KEY=VALUE", "db=yes", "FILE", "whole", "KEY", "key", "NODE", "vm4")
	_, steps, _ := strings.Cut(report, "Next steps:")
	for _, line := range regexp.MustCompile(`(?m)^ +miniswarm .*`).FindAllString(steps, -1) {
		switch command := fill.Replace(line); {
		case strings.Contains(line, " join "):
			run("vm4", command)
		case strings.Contains(line, "--label-add"): // both nodes need it
			run("vm3", command+"; "+strings.Replace(command, "vm4", "vm3", 1))
		case strings.Contains(line, " import "):
			run("vm4", `test -z "$(docker ps -aq)"`)
			if strings.Contains(line, " glob ") {
				run("vm3", "fails "+backUp+"early", "volume glob on "+second+": the recovery has not restored it")
			}
			if out := run("vm3", command); strings.Contains(out, "volume move") {
				t.Error("the import advises to give up the other node's data")
			}
		default:
			run("vm3", command)
		}
	}
	for _, service := range []string{"glob", "slots"} {
		c.waitRunning(t, service, 2)
		for host, old := range map[string]string{"vm3": first, "vm4": second} {
			run(host, fmt.Sprintf("docker exec $(docker ps -q --filter name=%s) /witness file /data/note", service),
				service+" of "+old)
		}
	}
	await("vm3", backUp+"after")

	// The refusal to replace a global service's volume names a way that works.
	replace := "miniswarm volume import glob vm4 --force --from-backup whole --key-file key --from-node " + second
	run("vm3", "fails "+replace+"; miniswarm node update --availability drain vm4", "drain the node")
	await("vm3", replace)
}
