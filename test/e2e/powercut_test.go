package e2e

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// diskCluster has hosts that keep everything on disks of their own. vm1 is the manager and vm2 a worker. vm3 is a
// user's machine, on whose disk nothing else syncs.
type diskCluster struct {
	*testCluster
	// directory is outside of these disks.
	directory string
}

// sh runs a script in a host. $M is miniswarm there, $C miniswarm for the manager, $W the image of the witness, $DISK a
// directory on the host's disk, and $V the directory of its volumes.
func (c *diskCluster) sh(t *testing.T, host, script string) (string, error) {
	own := c.Dir() + "/" + host
	return c.withEnv("M="+c.binary, "C="+c.binary+" -H unix://"+c.hosts[0].DaemonSocket, "W="+c.witness+":1",
		"DISK="+own+"/disk", "V="+own+"/docker/volumes").
		Output(t.Context(), host, "sh", "-ec", "cd "+c.directory+"; "+script)
}

func (c *diskCluster) run(t *testing.T, host, script string) string {
	t.Helper()
	out, err := c.sh(t, host, script)
	if err != nil {
		t.Fatalf("%s on %s: %v\n%s", script, host, err, out)
	}
	return out
}

func (c *diskCluster) until(t *testing.T, host, script string) {
	t.Helper()
	eventually(t, script, stepTimeout, func() error {
		if out, err := c.sh(t, host, script); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
}

// cutPower turns hosts off at once, and on again.
func (c *diskCluster) cutPower(t *testing.T, hosts []string) {
	t.Helper()
	for _, do := range []func(host string) error{
		func(host string) error { return c.Fail(t.Context(), host) },
		func(host string) error { return c.Start(t.Context(), host) },
	} {
		var all errgroup.Group
		for _, host := range hosts {
			all.Go(func() error { return do(host) })
		}
		if err := all.Wait(); err != nil {
			t.Fatal(err)
		}
	}
}

// What a command reports as stored survives a power cut at that moment. On ext4 any sync also saves the names that
// others have changed, so each command has a cut of its own.
func TestDisksLosePowerAndFillUp(t *testing.T) {
	c := &diskCluster{ownCluster(t, "disks", lab.Options{Nodes: 3, DiskMiB: 1024, EngineOnDisk: true}), t.TempDir()}
	c.run(t, "vm3", `mkdir data conf seed; echo first > data/f; tar -C data -cf data.tar .
		echo setting > conf/f; echo seed > seed/f; echo text > key
		echo "services: {app: {image: '$W', volumes: ['./conf:/conf:ro', './seed:/seed'],
			deploy: {placement: {constraints: [node.hostname==vm2]}, restart_policy: {delay: 1s},
			update_config: {monitor: 1s}}}}" > compose.yml`)
	const (
		// ready succeeds when the leader reaches both nodes.
		ready = `for n in vm1 vm2; do $C volume import --dry-run other $n -i data.tar; done`
		blobs = `cd $DISK/miniswarm/images; test $(ls | wc -l) -ge 3; for f in *; do sha256sum $f | grep ^$f; done`
	)
	for _, s := range []struct {
		name string
		// The command runs on the first host, and all lose power. check runs on the last.
		hosts, command, check string
	}{
		{"init", "vm1", "$M init --advertise-addr eth0", "$M node ls | grep Leader"},
		{"secret", "vm1", "$M secret create s key", "$M secret inspect s"},
		{"config", "vm1", "$M config create c key", "$M config inspect c"},
		{"node", "vm1", "$M node update --label-add a=kept vm1", "$M node inspect vm1 | grep kept"},
		{"service", "vm1", "$M service create -d --replicas 0 --name idle $W", "$M service inspect idle"},
		{"image", "vm1", "docker tag $W kept:1; $M image push kept:1", "$M image ls | grep kept; " + blobs},
		{"backup", "vm3", "$C backup $DISK/backup", "$M backup --check $DISK/backup"},
		{"join", "vm2", "$M join --token $($C token -q worker) " + c.addr("vm1", 2377), ready},
		{"import", "vm2", "$C volume import data vm2 -i data.tar", ready + "; grep first $V/data/_data/f"},
		{"export", "vm3", "$C volume export data -o $DISK/data.tar", "tar -xOf $DISK/data.tar | grep first"},
		{"copy", "vm1", "$M volume copy data vm1", ready + "; $M volume export --spare data | tar -xO | grep first"},
		{
			"renewal", "vm1", "echo second > data/f; tar -C data -c . | $M volume import --force data vm2 -i -; " +
				"$M volume copy data vm1", ready + "; $M volume export --spare data | tar -xO | grep second",
		},
		{"move", "vm1", "$M volume move data vm1", ready + "; grep second $V/data/_data/f; $M volume ls | grep outdated"},
		{"removal", "vm2", "$C volume rm --outdated data", ready + "; test ! -e $V/data"},
		{"deploy", "vm1 vm2", "$M stack deploy -c compose.yml s", appHas("setting seed")},
		{
			"edit", "vm1 vm2", "echo changed > conf/f; echo edited > seed/f; $M stack deploy -c compose.yml s",
			appHas("changed edited"),
		},
	} {
		hosts := strings.Fields(s.hosts)
		if !t.Run(s.name, func(t *testing.T) {
			for _, host := range hosts { // the engine does not sync the images that it has loaded
				c.run(t, host, "sync -f $DISK")
			}
			c.run(t, hosts[0], s.command)
			c.cutPower(t, hosts)
			c.until(t, hosts[len(hosts)-1], s.check)
		}) {
			return
		}
	}
	t.Run("a volume leaves a full disk", c.leaveFullDisk)
}

// appHas returns a script that finds the words in the files of the stack's replica.
func appHas(words string) string {
	return `id=$(docker ps -q -f name=s_app)
		test "$(for f in conf seed; do docker cp $id:/$f/f - | tar -xO; done | xargs)" = '` + words + "'"
}

// The volume, the engine and the daemon's state are on one disk without a free block.
func (c *diskCluster) leaveFullDisk(t *testing.T) {
	c.run(t, "vm1", `$M node update --label-add db=1 vm2
		$M service create -q --name db --user 0 --constraint node.labels.db==1 --mount src=db,dst=/data $W
		$M node update --label-add db=1 vm1`)
	sum := c.run(t, "vm2", `head -c 5000000 /dev/urandom | tee $V/db/_data/table | sha256sum
		rm -rf $V/../miniswarm-copies; sync -f $DISK`)
	must(t, c.FillDisk(t.Context(), "vm2"))
	for _, script := range []string{
		"$M volume export --max-pause 1m db -o db.tar; tar -xOf db.tar",
		"$M volume copy --max-pause 1m db vm1 >&2; $M volume export --spare db | tar -xO",
		"$M volume move db vm1 >&2; cat $V/db/_data/table",
	} {
		if got := c.run(t, "vm1", "{ "+script+"; } > table; sha256sum < table"); got != sum {
			t.Errorf("%s: the data has the sum %s, want %s", script, got, sum)
		}
	}
	c.run(t, "vm1", "$M volume rm --outdated db")
}
