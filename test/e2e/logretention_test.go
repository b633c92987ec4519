package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// A service on vm3 prints two lines and ends, again and again. Then it has no task left.
func TestLogsOutlastTheirTasks(t *testing.T) {
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "past_loop", "--restart-delay", "10ms",
		"--constraint", "node.hostname==vm3", "--label", "com.docker.stack.namespace=past",
		c.witness+":1", "flood", "1", "3")
	var first string
	eventually(t, "a second task has run", stepTimeout, func() error {
		out := c.miniswarm(t, "vm1", "service", "logs", "past_loop")
		if first, _, _ = strings.Cut(out, "\n"); strings.Count(out, "| aaa") < 2 {
			return fmt.Errorf("the log:\n%s", out)
		}
		return nil
	})
	c.miniswarm(t, "vm1", "service", "scale", "--detach", "past_loop=0")
	eventually(t, "no task is left", stepTimeout, func() error {
		if out := strings.TrimSpace(c.miniswarm(t, "vm1", "service", "ps", "--quiet", "past_loop")); out != "" {
			return fmt.Errorf("the tasks:\n%s", out)
		}
		return nil
	})
	var all string
	eventually(t, "both commands show the same lines, from the first on", stepTimeout, func() error {
		all = c.miniswarm(t, "vm1", "stack", "logs", "--since", "2d", "past")
		dockers := c.docker(t, "vm1", "service", "logs", "--since", "48h", "past_loop")
		if !strings.HasPrefix(all, first+"\n") || all != dockers {
			return fmt.Errorf("miniswarm:\n%s\ndocker:\n%s", all, dockers)
		}
		return nil
	})
	id := regexp.MustCompile(`^past_loop\.1\.(\w{12})@vm3 `).FindStringSubmatch(first)
	if id == nil || strings.Count(all, first) != 1 {
		t.Fatalf("the log:\n%s", all)
	}
	if out := c.miniswarm(t, "vm1", "service", "logs", "--raw", "--until", "now", id[1]); strings.TrimSpace(out) !=
		"line 0\naaa" {
		t.Errorf("the log of the first task: %q", out)
	}
}
