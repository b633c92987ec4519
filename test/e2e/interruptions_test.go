package e2e

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/lab"
)

// applyTo applies faults or repairs to a host, in order.
func applyTo(t *testing.T, host string, steps ...func(context.Context, string) error) {
	t.Helper()
	if err := inTurn(steps...)(t.Context(), host); err != nil {
		t.Fatal(err)
	}
}

// The replica listens only on vm3, so its replacement is not ready first.
func TestReturningReplicaStays(t *testing.T) {
	c := sharedCluster(t)
	c.typed(t, "node update --availability pause vm1")
	c.typed(t, "node update --availability pause vm2")
	c.docker(t, "vm1", "service", "create", "--detach", "--name", "site", "--publish", "8080:8000",
		"--env", `LATE={{if eq .Node.Hostname "vm3"}}0s{{else}}1h{{end}}`, c.witness+":1")
	before := c.waitRunning(t, "site", 1)
	c.waitRouted(t, before, 8080, "vm1", "vm2")
	c.typed(t, "node update --availability active vm1")
	c.typed(t, "node update --availability active vm2")
	for _, fault := range [][2]func(context.Context, string) error{
		{c.Pause, c.Resume}, {c.Cut, c.Heal}, {c.KillDaemon, c.StartDaemon},
	} {
		applyTo(t, "vm3", fault[0])
		c.untilPrinted(t, "service ps --no-trunc site", "Starting.*listen")
		applyTo(t, "vm3", fault[1])
		c.waitNodeState(t, "vm3", "Ready")
		c.untilPrinted(t, "service ps --format {{.Node}}:{{.DesiredState}} site", `^vm3:Running\s*<nil>$`)
		expectSameContainers(t, before, c.waitRunning(t, "site", 1))
		c.waitRouted(t, before, 8080, "vm1", "vm2", "vm3")
	}
}

func TestWorkOutlastsAnInterruption(t *testing.T) {
	c := sharedCluster(t)
	for _, restart := range []string{"none", "on-failure"} {
		c.typed(t, "service create --detach --mode replicated-job --constraint node.hostname==vm3 --name", restart,
			"--restart-condition", restart, c.witness+":1", "work", "1h")
		c.untilPrinted(t, "service ps --format {{.CurrentState}} "+restart, "Running")
	}
	const list = "service ps --format {{.ID}}:{{.DesiredState}} none on-failure"
	before := c.typed(t, list)
	for _, fault := range [][2]func(context.Context, string) error{{c.Pause, c.Resume}, {c.Cut, c.Heal}} {
		in, input := io.Pipe()
		defer input.Close()
		var out strings.Builder
		ended := make(chan error, 1)
		go func() {
			defer in.Close()
			command := []string{c.binary, "service", "run", "-i", "none", "cat"}
			ended <- c.Exec(t.Context(), "vm1", command, lab.Stdio{In: in, Out: &out, Err: &out})
		}()
		fmt.Fprintln(input, "before")
		c.untilPrinted(t, "service ps --format {{.Name}}:{{.CurrentState}} none", `none\.run\S*:Running`)
		applyTo(t, "vm3", fault[0])
		c.untilPrinted(t, "service ps --no-trunc on-failure", "no suitable node")
		fmt.Fprintln(input, "meanwhile")
		input.Close()
		applyTo(t, "vm3", fault[1])
		if err := <-ended; err != nil || out.String() != "before\nmeanwhile\n" {
			t.Errorf("service run ended with %v, and printed:\n%s", err, &out)
		}
		c.waitNodeState(t, "vm3", "Ready")
		if after := c.typed(t, list); after != before {
			t.Fatalf("the jobs had the tasks\n%s\nand now have\n%s", before, after)
		}
	}
}

func TestSignalReachesACommandAfterAnInterruption(t *testing.T) {
	c := sharedCluster(t)
	c.typed(t, "service create --detach --name w --replicas 0 --constraint node.hostname==vm3", c.witness+":1")
	pidFile := writeFile(t, "pid", "")
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := c.Output(ctx, "vm1", "sh", "-c", `echo $$ >"$0" && exec "$1" service run w`, pidFile, c.binary)
		ended <- err
	}()
	c.untilPrinted(t, "service ps --format {{.CurrentState}} w", "Running")
	applyTo(t, "vm3", c.Cut)
	c.waitNodeState(t, "vm3", "Down")
	if _, err := c.Output(ctx, "vm1", "sh", "-c", `kill "$(cat "$0")" && sleep 1`, pidFile); err != nil {
		t.Error(err)
	}
	applyTo(t, "vm3", c.Heal)
	if err := <-ended; err != nil {
		t.Errorf("the command has not exited after SIGTERM: %v", err)
	}
}

func TestOnlyManagerLosesItsNetwork(t *testing.T) {
	c := sharedCluster(t)
	c.typed(t, "service create --detach --name w --replicas 3", c.witness+":1")
	before := c.waitRunning(t, "w", 3)
	applyTo(t, "vm1", c.Cut)
	time.Sleep(8 * time.Second) // the fault lasts
	applyTo(t, "vm1", c.Heal)
	c.waitReconnected(t, "vm2")
	c.waitReconnected(t, "vm3")
	expectSameContainers(t, before, c.waitRunning(t, "w", 3))
}

func TestStoppedDaemonKeepsItsTasks(t *testing.T) {
	c := ownCluster(t, "stopped", lab.Options{Nodes: 3, Managers: 3, Cluster: true})
	c.waitAllReady(t)
	c.typed(t, "service create --detach --name w --replicas 3 --publish 8080:8000", c.witness+":1")
	before := c.waitRunning(t, "w", 3)
	c.waitRouted(t, before, 8080, c.managers...)
	stop := func(host string) {
		t.Helper()
		applyTo(t, host, c.StopDaemon)
		c.waitNodeState(t, host, "Down")
		expectParts(t, c.miniswarm(t, c.leader(), "node", "inspect", host), cluster.DaemonStoppedMessage)
	}

	leader := c.currentLeader(t)
	p := startProbe(t, c.addr("vm1", 8080), c.addr("vm2", 8080), c.addr("vm3", 8080))
	stop(leader)
	c.waitRouted(t, before, 8080, c.managers...)
	expectParts(t, c.miniswarm(t, c.leader(), "service", "ls"), "3/3")
	applyTo(t, leader, c.StartDaemon)
	c.waitAllReady(t)
	expectSameContainers(t, before, c.waitRunning(t, "w", 3))
	p.expectNoFailures(t, "while the leader's daemon was stopped")

	for _, fault := range [][2]func(context.Context, string) error{{c.StopEngine, c.StartEngine}, {c.Cut, c.Heal}} {
		host := c.waitRunning(t, "w", 3)[0].host
		stop(host)
		applyTo(t, host, fault[0])
		eventually(t, "the tasks fail over long before the minute ends", 40*time.Second, func() error {
			nodes := c.miniswarm(t, c.leader(), "service", "ps", "-f", "desired-state=running", "--format", "{{.Node}}", "w")
			if slices.Contains(strings.Fields(nodes), host) {
				return fmt.Errorf("%s still has a task", host)
			}
			return nil
		})
		applyTo(t, host, fault[1], c.StartDaemon)
		c.waitAllReady(t)
	}
}
