package sim

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/client/deploy"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// A deployment through a follower succeeds although each write to a manager's disk takes seconds.
func TestSlowDisksOnlyDelayADeployment(t *testing.T) {
	for name, c := range map[string]struct {
		syncDelay   time.Duration // at most
		killsLeader bool
	}{
		"with the same leader": {4 * time.Second, false},
		"during an election":   {2500 * time.Millisecond, true},
	} {
		for _, seed := range testseed.Range(t, 3) {
			t.Run(fmt.Sprint(name, "/", seed+1), func(t *testing.T) {
				t.Parallel()
				r := run(t, options{seed: seed + 1, stacks: true, script: func(ctx context.Context, s *stackRun) {
					s.deployOnSlowDisks(ctx, c.syncDelay, c.killsLeader)
				}})
				r.report(t, seed+1)
			})
		}
	}
}

func (s *stackRun) deployOnSlowDisks(ctx context.Context, syncDelay time.Duration, killsLeader bool) {
	w := s.w
	leader := w.leader()
	follower, term := w.hosts[(leader.h.i+1)%w.managers], leader.store.Leadership().Term
	w.setSyncDelay(syncDelay)
	defer w.setSyncDelay(0)
	ctx, end := context.WithCancel(ctx)
	defer s.crashes.Wait()
	defer end()
	var dead uint64
	if killsLeader {
		dead = 1
		s.crashes.Go(func() { w.injectFaults(ctx, []fault{{kind: power, host: leader.h, lasts: commandLimit}}) })
		time.Sleep(time.Millisecond)
	}
	command := deployCommand(s.fileOnWorkers(program{}, "any"), deploy.Options{})
	if err := w.execute(ctx, s.connect(follower), command); err != nil {
		w.violation("the deployment has failed: %v", err)
	}
	now := w.leader()
	if now == nil {
		w.violation("there is no leader")
		return
	}
	if lost := now.manager.Counters().Lost.Load(); lost > dead {
		w.violation("%d nodes were marked as Down, want at most %d", lost, dead)
	}
	if !killsLeader && now.store.Leadership().Term != term {
		w.violation("there was an election")
	}
}

func (w *world) setSyncDelay(d time.Duration) {
	for _, h := range w.hosts[:w.managers] {
		h.disk.set(func() { h.disk.syncDelay = d })
	}
}
