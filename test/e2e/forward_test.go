package e2e

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// startForward runs "service forward" on this machine, through the daemon of a host. It returns the local addresses,
// and the lines that the command prints afterwards.
func (c *testCluster) startForward(t *testing.T, host, ref string, ports ...string) ([]string, *bufio.Scanner) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*stepTimeout)
	args := append([]string{"--host", c.swarm(host).DaemonHost(), "service", "forward", ref}, ports...)
	cmd := exec.CommandContext(ctx, c.binary, args...)
	out, err := cmd.StdoutPipe()
	if cmd.Stderr = cmd.Stdout; err == nil {
		err = cmd.Start()
	}
	t.Cleanup(func() { cancel(); _ = cmd.Wait() })
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	var addrs []string
	for len(addrs) < len(ports) {
		if !lines.Scan() || !strings.HasPrefix(lines.Text(), "Forwarding 127.0.0.1:") {
			t.Fatalf("service forward printed %q", lines.Text())
		}
		addrs = append(addrs, strings.Fields(lines.Text())[1])
	}
	return addrs, lines
}

// testForward reaches a replica on vm4 that publishes nothing, through a manager that does not lead.
func testForward(t *testing.T, c *testCluster, follower string) {
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "db", "--constraint", "node.hostname==vm4",
		"--restart-delay", "100ms", "--env", "ALSO=127.0.0.1:5432", c.witness+":1")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "bare", "--network", "host", c.witness+":1",
		"work", "1h")
	first := c.waitRunning(t, "db", 1)[0]
	c.waitRunning(t, "bare", 1)
	defer c.miniswarm(t, "vm1", "service", "rm", "db", "bare")
	addrs, printed := c.startForward(t, follower, "db", ":5432", ":8001", ":2377")
	expectResponse := func(from replica) {
		t.Helper()
		eventually(t, from.name+" answers on its localhost", stepTimeout, func() error {
			if a, err := ask(t.Context(), addrs[0]); err != nil || !strings.HasPrefix(from.id, a.Replica) {
				return fmt.Errorf("%+v, %v", a, err)
			}
			return nil
		})
	}
	expectRefusal := func(addr string, printed *bufio.Scanner, want string) {
		t.Helper()
		if _, err := ask(t.Context(), addr); err == nil {
			t.Errorf("%s is answered", addr)
		}
		for printed.Scan() {
			if t.Log(printed.Text()); strings.Contains(printed.Text(), want) {
				return
			}
		}
		t.Errorf("the command has not said %q", want)
	}
	expectResponse(first)
	expectRefusal(addrs[2], printed, "nothing listens on port 2377")
	ofNode, printedForNode := c.startForward(t, follower, "bare", ":2377")
	expectRefusal(ofNode[0], printedForNode, "uses the network of its node")

	// All responses arrive after the client has closed its half.
	const lines = 2000
	conn := dialOpen(t, addrs[1]).conn.(*net.TCPConn)
	go func() {
		_, _ = conn.Write(bytes.Repeat([]byte(strings.Repeat("x", 1000)+"\n"), lines))
		_ = conn.CloseWrite()
	}()
	if got, err := io.ReadAll(conn); err != nil || bytes.Count(got, []byte("\n")) != lines {
		t.Errorf("got %d of %d lines: %v", bytes.Count(got, []byte("\n")), lines, err)
	}

	c.docker(t, "vm4", "kill", first.id)
	eventually(t, "the replica is replaced", stepTimeout, func() error {
		if now := c.waitRunning(t, "db", 1)[0]; now.id == first.id {
			return fmt.Errorf("%s still runs", first.name)
		}
		return nil
	})
	expectResponse(c.waitRunning(t, "db", 1)[0])
}

// testForwardOverSSH needs the sshd and the service of testSSH.
func testForwardOverSSH(t *testing.T, c *testCluster) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { // it runs until it is killed
		argv := []string{c.binary, "--host", "ssh://member@127.0.0.1", "service", "forward", "shop_web.1", "5432:8000"}
		_ = c.Exec(ctx, "vm1", argv, lab.Stdio{Out: t.Output(), Err: t.Output()})
	})
	eventually(t, "the replica answers through ssh", stepTimeout, func() error {
		_, err := c.runWitness(t, "vm1", "get", "http://127.0.0.1:5432/")
		return err
	})
}
