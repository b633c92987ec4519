package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// testServiceRun runs one-off tasks of a service without replicas, from a manager that does not lead.
func testServiceRun(t *testing.T, c *testCluster, from string) {
	ctx := t.Context()
	c.miniswarm(t, from, "service", "create", "--detach", "--name", "idle", "--replicas", "0", "--entrypoint", "/witness",
		"--constraint", "node.hostname==vm4", c.witness+":1")
	defer c.miniswarm(t, from, "service", "rm", "idle")
	big := make([]byte, 1<<20)
	_, _ = rand.Read(big)
	for _, run := range []struct {
		args, out, err string
		code           int
	}{
		{args: "idle -- say hi", out: "hi\n"},
		{args: "-i idle cat", out: string(big)},
		{args: "idle exit 42", code: 42},
		{args: "--entrypoint /nothing idle", err: "/nothing", code: 127},
	} {
		s := c.run(ctx, t, from, bytes.NewReader(big), strings.Fields("service run "+run.args)...)
		if s.out != run.out || s.code != run.code || !strings.Contains(s.err, run.err) {
			t.Errorf("%s: code %d, %d bytes of output, %s", run.args, s.code, len(s.out), s.err)
		}
	}
	tasks := func() string { return c.miniswarm(t, from, "service", "ps", "idle", "--format", "{{.Name}}") }
	if left := tasks(); strings.TrimSpace(left) != "" {
		t.Errorf("tasks that have ended are left: %s", left)
	}

	killable, kill := context.WithCancel(ctx)
	defer kill()
	out, done := &firstWrite{first: make(chan struct{})}, make(chan error, 1)
	go func() {
		argv := []string{c.binary, "service", "run", "idle", "hold", "127.0.0.1:0"}
		done <- c.Exec(killable, from, argv, lab.Stdio{Out: out, Err: t.Output()})
	}()
	select {
	case <-out.first:
	case err := <-done:
		t.Fatalf("the command ended before its first output: %v", err)
	}
	expectParts(t, tasks(), "idle.run.")
	if log := c.miniswarm(t, from, "service", "logs", "--since", "1h", "idle"); strings.TrimSpace(log) != "" {
		t.Errorf("the service's log has the output of attached tasks: %.200q", log)
	}
	expectParts(t, c.miniswarm(t, from, "service", "ls", "--filter", "name=idle"), " 0/0 ")
	kill()
	<-done
	eventually(t, "the task of a killed command is removed", stepTimeout, func() error {
		if left := strings.TrimSpace(tasks()); left != "" {
			return errors.New(left)
		}
		return nil
	})

	task := strings.TrimSpace(c.miniswarm(t, from, "service", "run", "--detach", "idle", "hold", "127.0.0.1:0"))
	eventually(t, "the service's log has the output of a detached task", stepTimeout, func() error {
		if log := c.miniswarm(t, from, "service", "logs", "idle"); !strings.Contains(log, "idle.run."+task[:12]) {
			return fmt.Errorf("the log is %q", log)
		}
		return nil
	})
	c.miniswarm(t, from, "task", "stop", task)
	expectParts(t, c.miniswarm(t, from, "task", "inspect", "--format", "{{.Status.State}}", task), "shutdown")
}
