package orchestrator

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// TestUpdatesKeepReplicasUp deploys good and broken versions at random, again and again, on roomy and on full networks.
// No more slots may ever be down than the parallelism.
func TestUpdatesKeepReplicasUp(t *testing.T) {
	seeds := 100
	if testAll {
		seeds = 1000
	}
	for _, seed := range testseed.Range(t, seeds) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			c := &chaos{sim: newSim(t), rand: rand.New(rand.NewPCG(seed, 11))}
			do := func(format string, args ...any) {
				line := fmt.Sprintf(format, args...)
				fmt.Fprintln(&c.log, line)
				if _, err := c.command(strings.Fields(line)); err != nil {
					t.Fatalf("%s: %v", line, err)
				}
			}
			// A /28 has 14 addresses: the gateway, three nodes, the virtual IP and nine tasks.
			replicas, mode, parallelism := 9, "replicas=9", 1+c.rand.IntN(4)
			if c.rand.IntN(4) == 0 {
				replicas, mode, parallelism = 3, "global", 1+c.rand.IntN(2)
			}
			do("node add n1 n2 n3")
			do("history %d", pick(c.rand, 1, 5))
			do("network add net subnet=192.168.0.0/%d", pick(c.rand, 24, 28, 28))
			do("service web %s net=net parallelism=%d rollback-parallelism=%[2]d %s", mode, parallelism,
				pick(c.rand, "restart=any", "restart=none", "attempts=1", "restart-delay=1s"))
			do("crash crashes:1")
			do("crash crashes:2")
			do("freeze hangs:1")
			do("miss missing:1")
			if seed%4 < 2 {
				c.whyMissing = " (pull failed on this node)"
			}
			c.run(time.Second)
			// Plans are committed in parts. A global slot that this leaves empty looks like that of a node that
			// returns.
			c.cut = mode != "global" && seed%2 == 0
			c.check = func() {
				up := make(map[string]bool)
				for task := range c.state.Snapshot().TasksOfService("web") {
					if task.Running() {
						up[task.SlotName()] = true
					}
				}
				if down := replicas - len(up); down > parallelism {
					t.Fatalf("%d slots are down, the parallelism is %d:\n%s", down, parallelism, tail(c.log.String()))
				}
			}
			for range 12 {
				switch n := c.rand.IntN(8); {
				case n == 0 && c.state.Snapshot().ServiceNamed("web").PreviousSpec != nil:
					do("rollback web")
				case n == 1:
					do("leader")
				case n < 4:
					do("service web")
				default:
					do("service web image=%s", pick(c.rand, "app:1", "app:2", "crashes:1", "crashes:2", "hangs:1", "missing:1"))
				}
				for range 1 + c.rand.IntN(25) {
					c.pass()
				}
			}
			do("service web image=app:3")
			c.run(time.Hour)
			c.converged()
		})
	}
}
