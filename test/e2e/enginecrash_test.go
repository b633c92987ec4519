package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// crashingRuntime kills the host's engine once, after it has started a container's process.
const crashingRuntime = `#!/bin/sh
runc "$@" || exit
case " $* " in *" start "*) if rm /run/crash 2>/dev/null; then kill -KILL "$(cat /run/docker.pid)"; fi ;; esac
`

// An engine that crashes before it records a start calls the container "created" from then on, and never stops it.
func TestEngineCrashesWhileItStartsAContainer(t *testing.T) {
	runtime := writeFile(t, "runtime", crashingRuntime)
	if err := os.Chmod(runtime, 0o755); err != nil {
		t.Fatal(err)
	}
	c := ownCluster(t, "crash", lab.Options{
		Nodes: 1, Cluster: true,
		EngineArgs: []string{"--add-runtime", "crashing=" + runtime, "--default-runtime", "crashing"},
	})
	monitor := startProcessMonitor(t)
	// The leader replaces a task that is starting without an engine, unless it is bound to the node's volume.
	for service, mount := range map[string]string{"bound": "src=data,dst=/data", "replaced": "type=tmpfs,dst=/data"} {
		c.typed(t, "service create --detach --name "+service, "--mount", mount,
			"--mount", "type=bind,ro,dst=/monitor,src="+monitor.dir, "--env", "IDENTITY="+service+" 1 vm1 {{.Task.ID}}",
			c.witness+":1", "ledger", "/data/ledger.db")
		c.waitRunning(t, service, 1)
		c.shell(t, "touch /run/crash")
		c.typed(t, "service update --detach --force "+service)
		c.waitNodeState(t, "vm1", "Disconnected")
		eventually(t, service+" has a process that the engine does not know", stepTimeout, func() error {
			tasks := c.typed(t, "service ps "+service)
			if len(monitor.processes(service)) < 2 || service == "replaced" && !strings.Contains(tasks, "Pending") {
				return fmt.Errorf("the tasks are:\n%s", tasks)
			}
			return nil
		})
		inject(t, c.StartEngine, "vm1")
		c.waitRunning(t, service, 1)
		eventually(t, service+" has a new process", stepTimeout, func() error {
			if all := monitor.processes(service); len(all) < 3 {
				return fmt.Errorf("it has had %v", all)
			}
			return nil
		})
		for _, pair := range monitor.takeOverlaps() {
			t.Errorf("%s: %s has started beside %s", service, pair[1], pair[0])
		}
		c.typed(t, "service rm "+service)
	}
}
