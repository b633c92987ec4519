package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/lab"
)

// A host of 1 GiB has room for two replicas of 320 MiB. Each takes three seconds to load them.
func TestNodesStartOnlyWhatFits(t *testing.T) {
	c := ownCluster(t, "fits", lab.Options{Nodes: 3, Managers: 3, Cluster: true, Memory: 1 << 30})
	c.typed(t, "service create --name model --replicas 3 --update-order start-first --update-monitor 1s "+
		"--stop-grace-period 1s", c.witness+":1", "leak", "320")
	const need = "needs about 32"
	c.untilPrinted(t, "service scale --dry-run model=20", need+`\d MiB of memory, room for`)
	first := c.waitRunning(t, "model", 3)

	c.exits(t, 1, "service scale model=20", "insufficient memory on 3 nodes", need, " on vm1", " on vm2", " on vm3")
	c.expectWaitingForMemory(t, 6, 14)
	expectParts(t, c.typed(t, "service ps --no-trunc model"), need, "there is room for")
	expectParts(t, c.typed(t, "service explain model"), need, "room for")
	c.typed(t, "service scale model=6")
	expectSameContainers(t, first, c.waitRunning(t, "model", 6))

	const stopsFirst = "because no node ha"
	c.exits(t, 0, "service update --dry-run --force model", stopsFirst)
	c.exits(t, 0, "service update --force model", stopsFirst)
	c.exits(t, 1, "service update --args nonsense model", stopsFirst)
	c.exits(t, 0, "service rollback model")
	before := c.waitRunning(t, "model", 6)

	// The new leader has no samples yet when it gets the command.
	leader := c.currentLeader(t)
	rest := c.others(leader)
	must(t, c.Fail(t.Context(), leader))
	eventually(t, "a new leader accepts a change", stepTimeout, func() error {
		_, err := c.tryMiniswarm(t, rest[0], "service", "scale", "--detach", "model=7")
		return err
	})
	c.expectWaitingForMemory(t, 4, 3)
	must(t, c.Start(t.Context(), leader))
	c.expectWaitingForMemory(t, 6, 1)
	expectSameContainers(t, replicasOn(before, rest...), c.replicas(t, "model"))
	for _, host := range rest {
		if out := c.miniswarm(t, host, "service", "ps", "--no-trunc", "model"); strings.Contains(out, "out of memory") {
			t.Errorf("a replica was killed:\n%s", out)
		}
	}
}

// expectWaitingForMemory waits until that many replicas run, and all others wait for memory.
func (c *testCluster) expectWaitingForMemory(t *testing.T, running, waiting int) {
	t.Helper()
	what := fmt.Sprintf("%d replicas run, and %d wait for memory", running, waiting)
	eventually(t, what, stepTimeout, func() error {
		tasks, err := c.swarm(c.leader()).TaskList(t.Context(), swarm.TaskListOptions{})
		states := map[string]int{}
		for _, task := range tasks {
			switch {
			case task.DesiredState != swarm.TaskStateRunning:
			case statuscode.NoMemory.In(task.Status.Err):
				states["waiting"]++
			default:
				states[string(task.Status.State)]++
			}
		}
		if len(states) != 2 || states["running"] != running || states["waiting"] != waiting {
			return errors.Join(err, fmt.Errorf("the tasks are %v", states))
		}
		return nil
	})
}
