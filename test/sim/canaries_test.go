package sim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/client/deploy"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// TestCanaries scales a canary while faults occur, and then finishes or cancels it (S7 of docs/decisions/0010).
func TestCanaries(t *testing.T) {
	forSeeds(t, max(2, cmp.Or(*seeds, ordinarySeeds())/8), func(t *testing.T, seed uint64) {
		r := run(t, options{seed: seed, stacks: true, script: func(ctx context.Context, s *stackRun) {
			c := canaryRun{stackRun: s, random: s.w.random(5)}
			c.size = 1 + c.random.IntN(2)
			c.play(ctx)
		}})
		r.report(t, seed)
	})
}

type canaryRun struct {
	*stackRun
	random *rand.Rand
	size   int
}

func (c canaryRun) play(ctx context.Context) {
	c.w.invariants.allStartFirst.Store(c.project.order == startFirst)
	c.must(ctx, "the first deployment", c.deploy("1", 0))
	c.must(ctx, "an earlier canary", c.deploy("draft", 1))
	c.must(ctx, "the canary", c.deploy("2", c.size))
	c.want("before the faults", map[string]int{"web:1": 3 - c.size, "web:2": c.size})

	faults, endFaults := context.WithCancel(ctx)
	var user sync.WaitGroup
	user.Go(func() {
		for pause(faults, upTo(c.random, 10*time.Second)) == nil {
			c.scale(ctx, c.size+1+c.random.IntN(4))
			c.checkSize()
		}
	})
	c.w.injectFaults(ctx, c.w.planStackFaults(nil))
	endFaults()
	user.Wait()
	time.Sleep(recoveryTime)
	if !c.w.waitConverged() {
		return
	}
	replicas := settings.Replicas(&c.web().Spec)
	c.want("after the faults", map[string]int{"web:1": replicas - c.size, "web:2": c.size})
	for r := range c.w.newestSnapshot().Releases() {
		if r.Number > 1 && r.State == cluster.ReleaseSucceeded {
			c.w.violation("S7: release %d counts as good, although only a canary has run it", r.Number)
		}
	}
	if c.random.IntN(2) == 0 {
		c.must(ctx, "the rollback", rollbackCommand(0))
		c.want("after the rollback", map[string]int{"web:1": replicas})
		return
	}
	c.must(ctx, "the rest of the release", c.deploy("2", 0))
	c.want("after the release", map[string]int{"web:2": 3})
}

// deploy returns the deployment of a version with three replicas.
func (c canaryRun) deploy(tag string, canary int) command {
	v := stackVersion{"web": server(program{}).tagged(tag)}
	c.project.installImages(c.w, v, v)
	project := c.project
	project.replicas = oneReplica
	file := strings.Replace(project.composeFile(v), "replicas: 1", "replicas: 3", 1)
	return deployCommand(file, deploy.Options{Canary: deploy.CanarySize(canary)})
}

func (c canaryRun) must(ctx context.Context, what string, run command) {
	if err := c.w.execute(ctx, c.connect(c.w.hosts[0]), run); err != nil {
		c.w.violation("S7: %s has failed: %v", what, err)
	}
}

func (c canaryRun) web() *cluster.Service { return c.w.newestSnapshot().ServiceNamed(inStack("web")) }

// scale may fail, as any request during faults.
func (c canaryRun) scale(ctx context.Context, replicas int) {
	svc := c.web()
	for t := range c.w.newestSnapshot().TasksOfService(svc.ID) {
		if t.DesiredState == swarm.TaskStateRemove && t.Live() {
			return // as in Swarm, its slot would be filled before it has stopped, which I4 does not expect
		}
	}
	spec := svc.Spec
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(replicas))}
	path := fmt.Sprintf("/services/%s/update?version=%d", svc.ID, svc.Version.Index)
	status, _ := c.w.api(ctx, c.w.pickManager(c.random), "POST", path, spec)
	c.w.trace("scaled to %d: status %d", replicas, status)
}

// checkSize also counts the tasks that have ended, so a replica that had the new version only briefly shows too.
func (c canaryRun) checkSize() {
	slots := map[int]bool{}
	for t := range c.w.newestSnapshot().Tasks() {
		if t.Spec.ContainerSpec.Image == "web:2" {
			slots[t.Slot] = true
		}
	}
	if len(slots) != c.size {
		c.w.violation("S7: the slots %v have had the new version, but the canary has %d", slots, c.size)
	}
}

func (c canaryRun) want(when string, replicas map[string]int) {
	got := map[string]int{}
	running, _ := wantedTasks(c.w.newestSnapshot(), c.web().ID)
	for _, t := range running {
		got[t.Spec.ContainerSpec.Image]++
	}
	if !maps.Equal(got, replicas) {
		c.w.violation("S7: %s, the replicas are %v, want %v", when, got, replicas)
	}
}
