package e2e

import (
	"errors"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A deployment that cannot succeed ends with exit code 1, the reason, and the container's last output.
func TestDeploymentsEnd(t *testing.T) {
	c := sharedCluster(t)
	image := c.witness + ":1"
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "good", "--update-failure-action", "rollback",
		"--update-monitor", "1s", "--rollback-monitor", "1ms", image)
	c.waitRunning(t, "good", 1)
	stack := writeFile(t, "compose.yml", `
services:
  db:
    image: `+image+`
    command: boom
    healthcheck: {test: [CMD, /witness, exit, "1"]}
    deploy: {restart_policy: {delay: 2s}}
  web: {image: "`+image+`", depends_on: {db: {condition: service_healthy}}}
`)
	const (
		output = `  | witness: unknown command ["boom"]`
		create = "service create --update-monitor 1m --name " // the crash must fall into it
	)
	var wg sync.WaitGroup
	for command, want := range map[string][]string{
		create + "loop --restart-delay 2s IMAGE boom": {
			"keeps failing", "non-zero exit (1)", output,
		},
		create + "once --restart-condition none IMAGE boom": {
			"no further attempt", output,
		},
		create + "nowhere --timeout 15s --constraint node.labels.a==b IMAGE": {
			"timed out after 15s",
		},
		"service create --name job --mode replicated-job --restart-condition none IMAGE boom": {
			"job failed", output,
		},
		"service update --update-monitor 1m --args boom good": {
			"was rolled back", output,
		},
		"stack deploy -c " + stack + " s": {
			"keeps failing", output, "were not deployed",
		},
	} {
		wg.Go(func() {
			_, err := c.tryMiniswarm(t, "vm1", strings.Fields(strings.ReplaceAll(command, "IMAGE", image))...)
			if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 {
				t.Errorf("%s: %v, want exit code 1", command, err)
				return
			}
			t.Log(err)
			expectParts(t, err.Error(), want...)
		})
	}
	wg.Wait()
	c.miniswarm(t, "vm1", "service", "rm", "--timeout", "90s", "loop", "s_db")

	// A rollback that was asked for is a success.
	c.miniswarm(t, "vm1", "service", "update", "--detach", "--label-add", "a=b", "good")
	c.miniswarm(t, "vm1", "service", "rollback", "good")
}

func TestDrainEndsWhenReplacementsRun(t *testing.T) {
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "web", c.witness+":h1")
	old := c.waitRunning(t, "web", 1)[0]
	c.miniswarm(t, "vm1", "node", "update", "--availability", "drain", "--wait", old.host)
	tasks, err := c.tasks(t.Context(), "web")
	if err != nil || len(tasks) != 1 || tasks[0].ID == old.task || tasks[0].Status.State != swarm.TaskStateRunning {
		t.Errorf("tasks after the drain: %+v, %v", tasks, err)
	}
}

// Only one node has the source of the bind mount, and the scheduler ranks that node last.
func TestRejectedReplicaTriesOtherNodes(t *testing.T) {
	c := ownCluster(t, "rejected", lab.Options{Nodes: 3})
	c.createCluster(t)
	c.runOn(t, "vm3", "mkdir", "/run/only-here")
	create := func(args ...string) {
		t.Helper()
		args = append([]string{"service", "create", "--update-monitor", "1s"}, args...)
		c.miniswarm(t, "vm1", append(args, c.witness+":1")...)
	}
	create("--name", "ballast", "--constraint", "node.hostname==vm3")
	create("--name", "web", "--mount", "type=bind,src=/run/only-here,dst=/data")
	if host := c.waitRunning(t, "web", 1)[0].host; host != "vm3" {
		t.Errorf("the replica runs on %s", host)
	}
}
