package e2e

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// The only machine of a cluster is lost. One command on an empty one brings back its services with their volumes and
// images.
func TestEverythingBack(t *testing.T) {
	c := ownCluster(t, "allback", lab.Options{Nodes: 2})
	dir := t.TempDir()
	// sh runs a script in a host. $M is miniswarm, and $V has the volumes.
	sh := func(host, script string) (string, error) {
		return c.Output(t.Context(), host, "sh", "-ec", "cd "+dir+"; M="+c.binary+
			"; V=$(docker info -f '{{.DockerRootDir}}')/volumes; exec 2>&1; "+script)
	}
	expect := func(success bool, host, script string, wants ...string) {
		t.Helper()
		out, err := sh(host, script)
		if err != nil {
			out += err.Error()
		}
		t.Logf("%s: %s\n%s", host, script, out)
		if (err == nil) != success {
			t.Fatalf("%s: got the error %v", script, err)
		}
		for _, want := range wants {
			if !strings.Contains(out, want) {
				t.Fatalf("%s: the output lacks %q", script, want)
			}
		}
	}
	expect(true, "vm1", `$M init --advertise-addr eth0 >/dev/null; echo 'a passphrase' > key
		docker tag `+c.witness+`:1 own:1; $M image push own:1
		echo hush | $M secret create password -; $M node update --label-add zone=a vm1
		$M service create -q --name db --restart-condition none --secret password --mount src=db,dst=/data \
			--mount src=cache,dst=/cache --backup-exclude cache own:1
		$M service create -d --name zoned --constraint node.labels.zone==a own:1
		echo orders > $V/db/_data/file; ln -s /etc/hosts $V/db/_data/link`)
	eventually(t, "the volume is reported", stepTimeout, func() error {
		_, err := sh("vm1", "$M volume export --dry-run db")
		return err
	})
	expect(true, "vm1", "$M backup --key-file key state; $M backup --all --no-encrypt-data --key-file key whole")
	const restore = "$M recover --all --advertise-addr eth0 --key-file key --from "
	expect(false, "vm2", restore+"whole", "manager vm1 of this cluster still answers")
	must(t, c.Fail(t.Context(), "vm1"))

	expect(false, "vm2", restore+"state", "only the cluster's state")
	expect(false, "vm2", "head -c -2000 whole | "+restore+"-", "data is unchanged")
	expect(true, "vm2", restore+`whole --dry-run; test -z "$(docker volume ls -q)"; test ! -e $V/db`, "db from vm1")
	expect(true, "vm2", restore+`whole --trial; test -z "$(docker ps -aq)"; cat $V/db/_data/file; $M leave --force
		echo drill > $V/db/_data/file`, "docker volume rm db", "orders")
	expect(false, "vm2", restore+"whole", "--replace-volumes")
	expect(true, "vm2", "cat whole | "+restore+"- --replace-volumes", "recovered with its data",
		"zoned: no node meets its constraint node.labels.zone==a")
	c.managers, c.workers = []string{"vm2"}, nil
	c.waitRunning(t, "db", 1)
	expect(true, "vm2", `test "$($M node ls --format '{{.Hostname}} {{.Status}}')" = "vm2 Ready"; $M volume ls
		cat $V/db/_data/file; readlink $V/db/_data/link; echo newer > $V/db/_data/file`, "orders", "/etc/hosts")
	expect(true, "vm2", restore+"whole; cat $V/db/_data/file", "already restored", "newer")

	const one = "$M volume import old vm2 --from-volume db --key-file key --from-backup "
	expect(false, "vm2", "sed s/orders/ORDERS/ whole | "+one+"-", "nothing was changed")
	expect(true, "vm2", "test ! -e $V/old; "+one+"whole; cat $V/old/_data/file", "orders")

	// The recovered cluster is backed up and restored in turn, with a daemon that is killed while it stages the volume.
	expect(true, "vm2", `head -c 8000000 /dev/urandom > $V/db/_data/large; $M backup --all --key-file key second
		$M leave --force; docker volume rm db cache old; mkfifo pipe`)
	cut := make(chan error, 1)
	go func() {
		// head gets SIGPIPE if the daemon dies first. The pipe still needs its reader then.
		_, err := sh("vm2", "{ head -c -4000000 second || true; cat pipe; } | "+restore+"-")
		cut <- err
	}()
	eventually(t, "the volume is being staged", stepTimeout, func() error {
		_, err := sh("vm2", "test -e $V/../miniswarm-copies/db/incoming/large")
		return err
	})
	must(t, c.KillDaemon(t.Context(), "vm2"))
	expect(true, "vm2", `: > pipe; test -z "$(docker volume ls -q)"`)
	if err := <-cut; err == nil {
		t.Fatal("the interrupted recovery reports success")
	}
	must(t, c.StartDaemon(t.Context(), "vm2"))
	expect(true, "vm2", restore+"second; cat $V/db/_data/file $V/old/_data/file", "newer", "orders")
	c.waitRunning(t, "db", 1)
}
