package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// carryCluster has three managers and the service db, whose journal is in the volume data. A client writes to it all
// the time, and fails the test if a number comes twice: then a write was lost, or there are two writers.
type carryCluster struct {
	*testCluster
	// service and volume are the names that serves and moveWithFault use.
	service, volume string

	mu      sync.Mutex
	highest int    // guarded by mu
	through string // the host that the client asks, "" for none; guarded by mu
}

// Volumes are moved and copied, and machines die meanwhile. With MINISWARM_TEST_ALL=1, each fault hits each step.
func TestCarryingVolumes(t *testing.T) {
	c := &carryCluster{testCluster: ownCluster(t, "carry", lab.Options{Nodes: 3, Managers: 3, Cluster: true})}
	c.service, c.volume = "db", "data"
	c.waitAllReady(t)
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "db", "--publish", "8080:8000", "--user", "0",
		"--restart-delay", "1s", "--mount", "src=data,dst=/data", "--mount", "src=wal,dst=/wal",
		c.witness+":1", "journal", "/data/journal")
	ctx, stop := context.WithCancel(t.Context())
	var client sync.WaitGroup
	client.Go(func() { c.write(ctx, t) })
	defer func() { stop(); client.Wait() }()

	scenarios := []scenario{{"there and back", c.thereAndBack}, {"drain", c.drain}, {"power loss", c.powerLoss}}
	sample := []string{"target/finish", "leader/stop", "disk/stop"}
	for _, victim := range []string{"source", "target", "leader", "disk"} {
		for _, step := range []string{"copy", "stop", "finish", "activate"} {
			if name := victim + "/" + step; os.Getenv("MINISWARM_TEST_ALL") == "1" || slices.Contains(sample, name) {
				scenarios = append(scenarios, scenario{name, func(t *testing.T) { c.moveWithFault(t, victim, step) }})
			}
		}
	}
	for _, s := range scenarios {
		if !t.Run(s.name, s.do) {
			return
		}
	}
}

func (c *carryCluster) write(ctx context.Context, t *testing.T) {
	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		c.mu.Lock()
		if c.through != "" {
			if a, err := askWithin(ctx, c.addr(c.through, 8080), time.Second); err == nil {
				n, _ := strconv.Atoi(a.Line)
				if n <= c.highest {
					t.Errorf("replica %s wrote record %d, but %d was acknowledged before", a.Replica, n, c.highest)
				}
				c.highest = n
			}
		}
		c.mu.Unlock()
	}
}

// writeThrough changes the client's host, and returns the last acknowledged number.
func (c *carryCluster) writeThrough(host string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.through = host
	return c.highest
}

// serves waits until one replica runs and a write through the host is acknowledged. It returns the replica's host.
func (c *carryCluster) serves(t *testing.T, through string) (host string) {
	t.Helper()
	before := c.writeThrough(through)
	eventually(t, "db takes writes", stepTimeout, func() error {
		all, err := c.tryReplicas(t.Context(), c.service)
		if err != nil || len(all) != 1 || c.writeThrough(through) <= before {
			return fmt.Errorf("replicas %v, last write %d: %v", all, before, err)
		}
		host = all[0].host
		return nil
	})
	return host
}

func (c *carryCluster) other(not ...string) string {
	return c.managers[slices.IndexFunc(c.managers, func(h string) bool { return !slices.Contains(not, h) })]
}

// expect runs a command that must succeed and print all the texts.
func (c *carryCluster) expect(t *testing.T, host, command string, texts ...string) {
	t.Helper()
	out := c.miniswarm(t, host, strings.Fields(command)...)
	t.Logf("$ miniswarm %s\n%s", command, out)
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("the output lacks %q", text)
		}
	}
}

func (c *carryCluster) refuses(t *testing.T, host, command, text string) {
	t.Helper()
	if out, err := c.tryMiniswarm(t, host, strings.Fields(command)...); err == nil ||
		!strings.Contains(out+err.Error(), text) {
		t.Errorf("miniswarm %s: %v\n%s\nwant a refusal with %q", command, err, out, text)
	}
}

func (c *carryCluster) thereAndBack(t *testing.T) {
	from := c.serves(t, "vm1")
	to := c.other(from)
	c.refuses(t, "vm2", "volume move nothing "+to, "volume nothing not found")
	c.expect(t, "vm2", "volume move --dry-run data "+to, "are free there", "db.1 would stop",
		"are transferred together")
	c.expect(t, "vm2", "volume move data "+to, "db.1 runs on "+to+"; downtime was", "volume rm --outdated data wal")
	if got := c.serves(t, "vm1"); got != to {
		t.Fatalf("db runs on %s", got)
	}
	c.expect(t, "vm3", "volume move data "+to, "already")
	c.expect(t, "vm3", "volume move --detach wal "+from)
	c.expect(t, "vm3", "volume move wal "+from, "already")
	if got := c.serves(t, "vm1"); got != from {
		t.Fatalf("db runs on %s", got)
	}
	c.expect(t, "vm1", "volume rm --outdated data wal")
}

func (c *carryCluster) drain(t *testing.T) {
	from := c.serves(t, "vm1")
	_, err := c.engine(from).VolumeCreate(t.Context(), volume.CreateOptions{Name: "forgotten"})
	must(t, err)
	drain := "node update --availability drain --move-volumes "
	eventually(t, "the dry run names the unused volume", stepTimeout, func() error {
		if out := c.miniswarm(t, "vm1", strings.Fields(drain+"--dry-run "+from)...); !strings.Contains(out, "forgotten") {
			return errors.New(out)
		}
		return nil
	})
	c.expect(t, "vm1", drain+"--dry-run "+from, "Would move volumes data, wal", "1 replica would move")
	c.expect(t, "vm1", drain+"--wait "+from, "db.1 runs on", "forgotten")
	if c.serves(t, "vm1") == from {
		t.Fatal("db is still on the drained node")
	}
	c.expect(t, "vm1", drain+"--wait "+from, "No volume has to move")
	c.miniswarm(t, "vm1", "node", "update", "--availability", "active", from)
}

func (c *carryCluster) powerLoss(t *testing.T) {
	from := c.serves(t, "vm1")
	to := c.other(from)
	c.serves(t, to)
	copied := c.writeThrough(to)
	c.expect(t, to, "volume copy --schedule @daily data "+to, "has a standby copy of volumes data, wal", "paused for")
	c.refuses(t, to, "volume move --from-copy data "+to, "--force")
	c.serves(t, to)
	c.writeThrough("")
	must(t, c.Fail(t.Context(), from))
	eventually(t, "the dry run gives the copy's age", stepTimeout, func() error {
		out, err := c.tryMiniswarm(t, to, "volume", "move", "--from-copy", "--dry-run", "data", to)
		if err != nil || !strings.Contains(out, " ago.") {
			return fmt.Errorf("%v: %s", err, out)
		}
		return nil
	})
	c.refuses(t, to, "volume move data "+to, "--from-copy")
	c.expect(t, to, "volume move --from-copy data "+to, " ago.", "db.1 runs on "+to)
	c.mu.Lock()
	c.highest = copied // later writes are given up
	c.mu.Unlock()
	c.serves(t, to)
	c.writeThrough(from) // as soon as the node responds, it must lead to the new replica
	must(t, c.Start(t.Context(), from))
	c.waitAllReady(t)
	if got := c.serves(t, from); got != to {
		t.Fatalf("db runs on %s", got)
	}
}

func (c *carryCluster) raftLeader(t *testing.T) (host string) {
	t.Helper()
	nodes, err := c.swarm("vm1").NodeList(t.Context(), swarm.NodeListOptions{})
	must(t, err)
	return nodes[slices.IndexFunc(nodes, func(n swarm.Node) bool { return n.ManagerStatus.Leader })].Description.Hostname
}

// moveWithFault injects a fault as soon as the event of a step arrives. Source, target and leader are three hosts.
func (c *carryCluster) moveWithFault(t *testing.T, victim, step string) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	leader, from := c.raftLeader(t), c.serves(t, "vm1")
	if from == leader {
		from = c.other(leader)
		c.miniswarm(t, leader, "volume", "move", c.volume, from)
	}
	to := c.other(leader, from)
	dies, asked := map[string]string{"source": from, "target": to, "leader": leader}[victim], leader
	if victim == "leader" {
		asked = to
	}
	fault, heal := func() error { return c.Fail(ctx, dies) }, func() error { return c.Start(ctx, dies) }
	if victim == "disk" {
		fault, heal = c.smallDisk(t, to)
	}
	c.serves(t, asked)
	steps, failed := c.swarm(asked).Events(ctx, events.ListOptions{
		Since:   strconv.FormatFloat(float64(time.Now().UnixMicro())/1e6, 'f', 6, 64),
		Filters: filters.NewArgs(filters.Arg("type", "volume"), filters.Arg("event", "move")),
	})
	c.miniswarm(t, asked, "volume", "move", "--detach", c.volume, to)
	await := func(wanted ...string) map[string]string {
		for limit := time.After(stepTimeout); ; {
			select {
			case e := <-steps:
				if e.Actor.ID == c.volume && slices.Contains(wanted, e.Actor.Attributes["step"]) {
					return e.Actor.Attributes
				}
			case err := <-failed:
				t.Fatal(err)
			case <-limit:
				t.Fatalf("no event of the steps %v", wanted)
			}
		}
	}
	await(step)
	began := time.Now()
	must(t, fault())
	injected := time.Since(began)
	end, want := await("done", "failed"), to
	if end["step"] == "failed" {
		want = from
	}
	t.Logf("the fault took %s; after %s the move ended as %s %s", injected.Round(time.Millisecond),
		time.Since(began).Round(time.Millisecond), end["step"], end["error"])
	if victim == "leader" && want != to {
		t.Error("the new leader did not finish the move")
	}
	// The service must not wait for a machine that it does not need.
	if needed := want == dies || victim == "disk" && want == to; !needed && c.serves(t, asked) != want {
		t.Errorf("db does not run on %s", want)
	}
	must(t, heal())
	if dies != "" {
		c.waitReconnected(t, dies) // after a quick boot, it has never been Down
	}
	c.waitAllReady(t)
	if got := c.serves(t, asked); got != want {
		t.Errorf("db runs on %s, want %s", got, want)
	}
}

// smallDisk gives the volumes of a host a small file system, and returns functions that fill it and make room again.
func (c *carryCluster) smallDisk(t *testing.T, host string) (fill, free func() error) {
	ctx := t.Context()
	info, err := c.engine(host).Info(ctx)
	must(t, err)
	shell := func(script string) error {
		_, err := c.Output(ctx, host, "sh", "-c", script, "sh", info.DockerRootDir+"/volumes")
		return err
	}
	// The engine runs meanwhile: when it starts, it mounts its directory anew, which hides the mounts below.
	const isSmall = `[ "$(stat -f -c %T "$1")" = tmpfs ] && mountpoint -q "$1"`
	if shell(isSmall) != nil {
		must(t, shell(`cp -a "$1" "$1.old" && mount -t tmpfs -o size=500m tmpfs "$1" && cp -a "$1.old/." "$1"`))
	}
	// The file system shrinks, and the filler is bounded, so that it can never fill the machine's own disk.
	// The move writes and deletes meanwhile, so the size that was just measured may be too small or too large.
	fill = func() error {
		return shell(isSmall + ` && for attempt in $(seq 100); do
			rm -f "$1/filler"
			mount -o remount,size=$(($(df -k --output=used "$1" | tail -1) + 2048))k "$1" &&
				! head -c 16M /dev/zero >"$1/filler" && exit 0
		done; exit 1`)
	}
	return fill, func() error { return shell(`rm "$1/filler" && mount -o remount,size=500m "$1"`) }
}
