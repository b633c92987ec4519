package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A backup survives a leader change, and records what it omits and what is inconsistent.
func TestBackupSaysWhatItLacks(t *testing.T) {
	old := releasedBinary(t, level5Release) // the last release with format 1
	c := ownCluster(t, "gaps", lab.Options{Nodes: 3, Managers: 3, Cluster: true, DiskMiB: 900, EngineOnDisk: true})
	dir, leader := t.TempDir(), c.currentLeader(t)
	followers := slices.DeleteFunc(slices.Clone(c.managers), func(m string) bool { return m == leader })
	a, b := followers[0], followers[1]
	// sh runs a script in a host. $M is miniswarm, $B makes a backup, $C checks one, and $V has the volumes.
	sh := func(host, script string) (string, error) {
		return c.Output(t.Context(), host, "sh", "-ec", "cd "+dir+"; M="+c.binary+`
			B="$M backup --all --key-file key --no-encrypt-data"; C="$M backup --check --key-file key"
			V=$(docker info -f '{{.DockerRootDir}}')/volumes; exec 2>&1; `+script)
	}
	expect := func(host, script string, wants ...string) string {
		t.Helper()
		out, err := sh(host, script)
		t.Logf("%s: %s\n%s", host, script, out)
		if err != nil {
			t.Fatal(err)
		}
		expectParts(t, out, wants...)
		return out
	}
	until := func(script string) {
		t.Helper()
		eventually(t, script, stepTimeout, func() error { _, err := sh(a, script); return err })
	}
	expect(a, fmt.Sprintf(`echo 'a passphrase' > key; mkfifo go
		docker commit -c 'VOLUME /implicit' $(docker create %s:1) own:1; $M image push own:1
		$M service create -q --name db --mode global --constraint node.hostname!=%s --mount src=db,dst=/data \
			--mount type=bind,src=$PWD,dst=/host own:1`, c.witness, leader))
	for _, host := range followers {
		expect(host, "cd $V/db/_data; head -c 30000000 /dev/urandom > large; touch before; ln -s /mnt/wal wal")
		expect(host, `cd /proc/$(docker inspect -f {{.State.Pid}} $(docker ps -qf name=db))/root
			mkdir -p mnt/wal; echo rows >implicit/file; echo rows >mnt/wal/file`)
	}
	expect(a, old+" backup --all --key-file key old; $C old", "can be restored")
	expect(a, "$B --to-command 'cat >lacking; touch retention' || echo exit $?; test ! -e retention",
		"exit 1", "/implicit in service db", "/host in service db", "/mnt/wal in service db")
	expect(a, "$M service update -q --backup-exclude /implicit,/host,/mnt/wal db")

	// The leader loses power when one member is saved, and the program has stalled within the other.
	ended := make(chan error, 1)
	go func() {
		_, err := sh(a, `export N=$(($(stat -c %s old) - 28000000))
			$B --to-command '{ head -c $N; touch stalled; read line < go; cat; } > retried' 2> said`)
		ended <- err
	}()
	until("rm stalled")
	must(t, c.Fail(t.Context(), leader))
	for _, host := range followers {
		expect(host, "cd $V/db/_data; mv before after")
	}
	expect(a, "echo > go")
	if err := <-ended; err != nil {
		t.Fatalf("%v\n%s", err, expect(a, "cat said"))
	}
	expect(a, "cat said; tar -tf retried | grep volumes/", "Retrying", a+"~retry/after", b+"~retry/after")
	expect(a, "$C retried", "as of")
	expect(a, old+" backup --check retried || echo exit $?", "newer version of miniswarm", "exit 1")
	const lastCopy = `test "$(echo $(ls $V/%s/_data))" = 'after large wal'`
	for _, host := range followers {
		expect(host, fmt.Sprintf(`cat retried | $M volume import copy %s --from-backup - --from-volume db --from-node %[1]s
			cmp $V/copy/_data/large $V/db/_data/large; `, host)+fmt.Sprintf(lastCopy, "copy"))
	}

	// Without space for a copy, the members are saved one after the other.
	lastBackup := func() string {
		_, sizes, _ := strings.Cut(expect(a, "$M info | grep 'saved by'"), "(")
		return sizes
	}
	recorded := lastBackup()
	expect(b, `rm $V/db/_data/large; fallocate -l $(($(df --output=avail -B1 $V | tail -1) * 2 / 3)) $V/db/_data/large`)
	const toSkewed = "$B --max-pause 5m --to-command 'cat > skewed; touch retention' "
	expect(a, toSkewed+"|| echo exit $?; test ! -e retention", "saved at different times", "exit 1")
	expect(a, toSkewed+"--keep-incomplete || echo exit $?", "saved at different times", "exit 1")
	expect(a, "$C skewed || echo exit $?", "can be restored", b+" has no space", "exit 1")
	if got := lastBackup(); got != recorded {
		t.Errorf("the inconsistent backup was recorded: %s", got)
	}

	const restore = "$M recover --all --advertise-addr eth0 --key-file key --from "
	expect(a, "$M leave --force; docker ps -aq | xargs -r docker rm -f; docker volume rm db copy")
	must(t, c.Fail(t.Context(), b))
	expect(a, restore+"skewed --dry-run || echo exit $?", "Unsynced", "saved at different times", "exit 1")
	expect(a, restore+"retried || echo exit $?; "+fmt.Sprintf(lastCopy, "db"), "Skipped", "exit 1")
}
