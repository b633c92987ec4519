package e2e

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Tasks with and without a terminal write many lines, and then one that their engines store in many entries.
func TestLogsAreWholeAndInOrder(t *testing.T) {
	c := sharedCluster(t)
	const tasks, lines = 3, 2000
	long := strings.Repeat("a", 300_000)
	for name, flag := range map[string]string{"flood_pipe": "--replicas=2", "flood_tty": "--tty"} {
		c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", name, "--restart-condition", "none", flag,
			"--label", "com.docker.stack.namespace=flood", c.witness+":1", "flood", fmt.Sprint(lines), fmt.Sprint(len(long)))
	}
	eventually(t, "all tasks have ended", stepTimeout, func() error {
		if out := c.miniswarm(t, "vm1", "stack", "ps", "flood"); strings.Count(out, "Complete") != tasks {
			return fmt.Errorf("the tasks:\n%s", out)
		}
		return nil
	})
	var times []string
	form := regexp.MustCompile(`^(\S+) flood_(pipe|tty)\.\d\.\w{12}@vm\d +\| (line \d+|LONG)\s*$`)
	for line := range strings.Lines(c.miniswarm(t, "vm1", "stack", "logs", "--timestamps", "flood")) {
		m := form.FindStringSubmatch(strings.Replace(line, long, "LONG", 1))
		if m == nil {
			t.Fatalf("a line of %d bytes: %.200q", len(line), line)
		}
		times = append(times, m[1])
	}
	if len(times) != tasks*(lines+1) || !slices.IsSorted(times) {
		t.Errorf("%d lines, sorted: %t", len(times), slices.IsSorted(times))
	}
	for _, tt := range []struct{ got, want string }{
		{c.miniswarm(t, "vm1", "stack", "logs", "--raw", "--tail", "1", "flood"), "LONG"},
		{c.miniswarm(t, "vm1", "service", "logs", "--raw", "--tail", "2", "flood_pipe.2"), "line 1999\nLONG"},
		{c.docker(t, "vm1", "service", "logs", "--raw", "--tail", "1", "flood_pipe"), "LONG\nLONG"},
	} {
		if got := strings.TrimSpace(strings.ReplaceAll(tt.got, long, "LONG")); got != tt.want {
			t.Errorf("got %d bytes, %.100q; want %q", len(got), got, tt.want)
		}
	}
}

// A pager or a slow disk stops reading for longer than any timeout between nodes.
func TestOutputWaitsForAReaderThatPauses(t *testing.T) {
	if os.Getenv("MINISWARM_TEST_ALL") != "1" {
		t.Skip("the pause takes long; set MINISWARM_TEST_ALL=1")
	}
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "paged", c.witness+":1")
	c.waitRunning(t, "paged", 1)
	out, err := c.Output(t.Context(), "vm1", "sh", "-c",
		c.binary+" service exec paged /witness flood 0 40000000 | (sleep 25; wc -c)")
	if err != nil || strings.TrimSpace(out) != "40000001" {
		t.Errorf("%s bytes: %v", out, err)
	}
}
