package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// awaitStats waits until the figures of a service or a node are right.
func awaitStats[S any](t *testing.T, c *testCluster, noun, name string, right func(S) bool) {
	t.Helper()
	eventually(t, "the figures of "+name, stepTimeout, func() error {
		var stats S
		out, err := c.tryMiniswarm(t, "vm1", noun, "stats", "--format", "json", name)
		if err != nil || json.Unmarshal([]byte(out), &stats) != nil || !right(stats) {
			return fmt.Errorf("%s (%v)", out, err)
		}
		return nil
	})
}

func inRange(v usage.Value, least, most float64) bool { return v.Or(-1) >= least && v.Or(-1) <= most }

func TestStatsShowWhatReplicasAndNodesUse(t *testing.T) {
	c := ownCluster(t, "stats", lab.Options{Nodes: 2, CPUs: 0.3})
	c.createCluster(t)
	run := func(line string) string {
		t.Helper()
		return c.miniswarm(t, "vm1", strings.Fields(strings.ReplaceAll(line, "IMAGE", c.witness+":1"))...)
	}
	const create = "service create -d --name "
	run("network create -d overlay back")
	run(create + "web --replicas 2 --network back -p 8081:8001 IMAGE")
	run(create + "leaking --constraint node.hostname==vm1 --limit-memory 128M IMAGE leak 114")
	run(create + "throttled --constraint node.hostname==vm1 --limit-cpu 0.05 IMAGE spin")
	c.waitRunning(t, "web", 2)
	run(create + "busy --constraint node.hostname==vm2 --replicas 2 IMAGE spin")

	// Connections enter by both nodes, and half of them go on to the other one.
	eventually(t, "both nodes route", stepTimeout, func() error {
		for _, host := range []string{"vm1", "vm2"} {
			conn, err := net.DialTimeout("tcp", c.addr(host, 8081), askLimit)
			if err != nil {
				return err
			}
			conn.Close()
		}
		return nil
	})
	dialOpenAll(t, 10, c.addr("vm1", 8081), c.addr("vm2", 8081))
	awaitStats(t, c, "service", "web", func(s usage.ServiceStats) bool {
		return s.OpenConnections == usage.Known(20) && len(s.Replicas) == 2 && inRange(s.CPU, 0, 0.03)
	})
	// This client asks the virtual IP up to 50 times a second. Its own connections are not those of clients.
	run(create + "client --constraint node.hostname==vm1 --network back IMAGE load http://web:8000/")
	awaitStats(t, c, "service", "web", func(s usage.ServiceStats) bool { return inRange(s.NewConnections, 3, 51) })
	awaitStats(t, c, "service", "client", func(s usage.ServiceStats) bool {
		return s.NewConnections == usage.Known(0) && s.OpenConnections == usage.Known(0)
	})

	awaitStats(t, c, "service", "throttled", func(s usage.ServiceStats) bool {
		return inRange(s.CPU, 0.04, 0.06) && s.CPULimit == usage.Known(0.05) && inRange(s.Throttled, 0.7, 1)
	})
	awaitStats(t, c, "service", "leaking", func(s usage.ServiceStats) bool {
		return inRange(s.Memory, 114<<20, 128<<20) && s.MemoryLimit == usage.Known(128<<20) && s.Kills == usage.Known(0)
	})
	awaitStats(t, c, "service", "busy", func(s usage.ServiceStats) bool {
		return inRange(s.CPU, 0.2, 0.33) && s.Throttled == usage.Known(0) && s.Waiting.Or(1) > 0.5
	})
	awaitStats(t, c, "node", "vm2", func(n usage.NodeStats) bool {
		return n.CPUs == usage.Known(0.3) && inRange(n.Busy, 0.27, 0.31) &&
			n.DiskFree.Known() && inRange(n.AgeSeconds, 0, 3)
	})
	c.expectOutput(t, "300000000", "node", "inspect", "--format", "{{.Description.Resources.NanoCPUs}}", "vm2")
	c.expectOutput(t, "vm2: the CPUs are saturated", "top")
	c.expectOutput(t, "of 128MiB): at the memory limit", "top")
	t.Log("\n" + run("top") + run("node stats") + run("service stats") + run("service stats web"))
}
