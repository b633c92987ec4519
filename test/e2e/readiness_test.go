package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// failure runs a command that must fail, and say all of want.
func (c *testCluster) failure(t *testing.T, args []string, want ...string) {
	t.Helper()
	out, err := c.tryMiniswarm(t, "vm1", args...)
	if err == nil {
		t.Fatalf("%v has succeeded:\n%s", args, out)
	}
	for _, w := range want {
		if !strings.Contains(out+err.Error(), w) {
			t.Errorf("%v does not say %q:\n%s\n%v", args, w, out, err)
		}
	}
}

// A service with one replica, no health check and no visitors. The shop scenario has one with two replicas.
func (c *domainLab) onlyReplica(t *testing.T) {
	c.allowSilence(t)
	defer c.miniswarm(t, "vm1", "service", "rm", "blog")
	c.failure(t, []string{"service", "create", "--name", "blog", "--domain", "blog.test:9", "--update-ready-timeout", "5s",
		"--update-monitor", "2s", "--constraint", "node.hostname==vm2", c.witness + ":1"},
		"did not become ready", "not listening on port 9", "The replicas keep running")
	first := c.waitRunning(t, "blog", 1)
	c.miniswarm(t, "vm1", "service", "update", "--domain-rm", "blog.test", "--domain-add", "blog.test:8000",
		"--update-ready-timeout", "5m", "blog")
	expectSameContainers(t, first, c.waitRunning(t, "blog", 1))

	c.miniswarm(t, "vm1", "service", "update", "-d", "--env-add", "BROKEN=1", "blog")
	waits := func() error {
		tasks, err := c.tasks(t.Context(), "blog")
		for _, task := range tasks {
			if task.Status.State == swarm.TaskStateStarting && strings.Contains(task.Status.Err, "returned status 500") {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("its tasks: %+v", tasks))
	}
	eventually(t, "the update waits for the new replica", stepTimeout, waits)
	client := newDomainClient(t, "blog.test", c.addr("vm3", 443), c.roots, notKept)
	eventually(t, "it gets requests, because no other can", stepTimeout, func() error {
		if _, err := client.get(); err == nil || !strings.Contains(err.Error(), `500 Internal Server Error "{`) {
			return fmt.Errorf("the answer: %v", err)
		}
		return nil
	})

	// The old replica is gone, so the node must remember the baseline.
	c.restartAfter(t, "vm2", "true")
	c.waitAllReady(t)
	c.miniswarm(t, "vm1", "service", "update", "-d", "--update-ready-timeout", "1s", "blog")
	eventually(t, "the task says that its time is up", stepTimeout, func() error {
		out, err := c.tryMiniswarm(t, "vm1", "service", "ps", "--no-trunc", "blog")
		if !strings.Contains(out, "not ready after 1s: GET blog.test/ on port 8000 returned status 500") {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	eventually(t, "the update is paused", stepTimeout, func() error {
		out := c.miniswarm(t, "vm1", "service", "inspect", "--format", "{{.UpdateStatus.State}}", "blog")
		if strings.TrimSpace(out) != "paused" {
			return errors.New(out)
		}
		return nil
	})
	if err := waits(); err != nil {
		t.Errorf("the only replica was stopped: %v", err)
	}
	for _, again := range [][]string{{"blog"}, {"--update-ready-timeout", "1h", "blog"}} {
		c.failure(t, append([]string{"service", "update"}, again...), "update paused", "service update --force blog")
	}

	c.failure(t, []string{"service", "update", "--env-add", "BROKEN=still", "--update-ready-timeout", "4s", "blog"},
		"not ready after 4s: GET blog.test/ on port 8000 returned status 500")

	c.miniswarm(t, "vm1", "service", "rollback", "blog")
	if _, err := client.get(); err != nil {
		t.Errorf("after the rollback: %v", err)
	}

	// A new port replaces no task.
	c.failure(t, []string{"service", "update", "--domain", "blog.test:9", "--update-ready-timeout", "5s", "blog"},
		"not listening on port 9")
}
