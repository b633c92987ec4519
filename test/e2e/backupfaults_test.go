package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A full backup meets a reader that stalls, the death of its manager, and 200,000 files.
func TestABackupUnderStrain(t *testing.T) {
	c := ownCluster(t, "strain", lab.Options{Nodes: 2, Managers: 1, Cluster: true})
	dir := t.TempDir()
	// sh runs a script in a host. $M is miniswarm, $B makes a backup, and $V is the volume's directory.
	sh := func(host, script string) (string, error) {
		return c.Output(t.Context(), host, "sh", "-ec", "cd "+dir+"; M="+c.binary+`; B="$M backup --all --key-file key"
			V=$(docker info -f '{{.DockerRootDir}}')/volumes/db/_data; COPIES=$V/../../../miniswarm-copies; `+script)
	}
	works := func(host, script string) {
		t.Helper()
		if out, err := sh(host, script); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	until := func(host, script string) {
		t.Helper()
		eventually(t, script, stepTimeout, func() error { _, err := sh(host, script); return err })
	}
	begin := func(script string) <-chan error {
		ended := make(chan error, 1)
		go func() { _, err := sh("vm1", script); ended <- err }()
		return ended
	}
	const (
		nothingPaused = `test -n "$(docker ps -q -f status=running)"; test -z "$(docker ps -q -f status=paused)"`
		noCopyLeft    = `test -z "$(find $COPIES -maxdepth 2 -name 'export-*')"`
		// stalling passes on 1 MB, which ends within the volume, and the rest when a line comes from the pipe "go".
		stalling = `{ head -c 1000000; touch stalled; read line < go; cat; }`
	)
	works("vm1", `echo 'a passphrase' > key; mkfifo go
		$M service create -q --name db --constraint node.hostname==vm2 --mount src=db,dst=/data `+c.witness+":1")
	works("vm2", "head -c 40000000 /dev/urandom > $V/large")
	until("vm1", "$M volume export --dry-run db | grep 'pause db.1'")

	// The reader stalls, and then goes on.
	ended := begin("{ $B - && touch succeeded; } | " + stalling + " > good")
	until("vm1", "rm stalled")
	works("vm2", nothingPaused)
	works("vm1", "test ! -e succeeded; echo > go")
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	works("vm1", "rm succeeded; $M backup --check --key-file key good; cp good last")

	// The reader stalls, and the command is told to end, as systemd does at its time limit.
	for _, to := range []string{"-", "--to-command 'exec cat > out'"} {
		ended = begin(`rm -f out; mkfifo out; ` + stalling + ` < out > /dev/null &
			$B ` + to + ` > out & echo $! > pid; wait $! && touch succeeded; touch ended; wait`)
		until("vm1", "rm stalled")
		works("vm1", "kill $(cat pid)")
		until("vm1", "rm ended")
		works("vm1", "test ! -e succeeded; echo > go")
		<-ended
		until("vm2", noCopyLeft)
	}

	// The manager dies halfway. The stopped command cannot finish before that.
	works("vm2", "head -c 200000000 /dev/zero | tr '\\0' x > $V/larger")
	ended = begin(`$B --force good & echo $! > pid
		until test -n "$(find . -name '.good.*' -size +1000k)"; do kill -0 $!; done; kill -STOP $!; touch stalled; wait $!`)
	until("vm1", "rm stalled")
	must(t, c.KillDaemon(t.Context(), "vm1"))
	works("vm1", "kill -CONT $(cat pid)")
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "No backup was made") {
		t.Fatalf("the backup without its manager: %v", err)
	}
	works("vm1", `cmp good last; test -z "$(find . -name '*good.*')"`)
	until("vm2", nothingPaused+"; "+noCopyLeft)
	must(t, c.StartDaemon(t.Context(), "vm1"))
	until("vm1", "$M volume export --dry-run db")

	const files = 200_000
	works("vm2", fmt.Sprintf("cd $V; rm large larger; seq %d | xargs touch", files))
	works("vm1", fmt.Sprintf(`$B --no-encrypt-data --force good; $M backup --check --key-file key good
		test $(tar -tf good | grep -c '/db/[0-9][0-9]*$') = %d`, files))
	works("vm2", nothingPaused)
}
