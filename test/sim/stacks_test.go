package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"
)

// TestStacks deploys a stack and rolls it back while faults occur. Its seeds take longer than those of TestSeeds, so it
// runs a quarter as many.
func TestStacks(t *testing.T) {
	forSeeds(t, max(2, cmp.Or(*seeds, ordinarySeeds())/4), func(t *testing.T, seed uint64) {
		r := run(t, options{seed: seed, stacks: true})
		r.report(t, seed)
		t.Logf("%d of %d commands succeeded", r.acked, r.ops)
	})
}

// stackRun is one seed of TestStacks.
type stackRun struct {
	w *world
	// project has the settings that all versions share.
	project rolloutCase
	// crashes has the faults that requests have triggered.
	crashes sync.WaitGroup

	mu sync.Mutex // guards all below
	// versions has all versions by the image of web.
	versions         map[string]*numberedVersion
	began, succeeded int // commands
}

// playStacks is the part of a seed between the start and the end of the cluster.
func (w *world) playStacks(ctx context.Context, o options) (succeeded, commands int) {
	random := w.random(4)
	s := &stackRun{w: w, project: drawProject(random), versions: map[string]*numberedVersion{}}
	if o.script != nil {
		o.script(ctx, s)
		return 0, 0
	}
	w.trace("project %s", s.project)
	w.invariants.allStartFirst.Store(s.project.order == startFirst)
	if random.IntN(4) > 0 { // otherwise the faults hit the first deployment
		s.mustDeploy(ctx, "before the faults", s.newVersion(random, noDefect))
	}
	faults, endFaults := context.WithCancel(ctx)
	var user sync.WaitGroup
	user.Go(func() {
		for faults.Err() == nil {
			s.playTurn(ctx, random)
			_ = pause(faults, upTo(random, 5*time.Second))
		}
	})
	w.injectFaults(ctx, w.planStackFaults(o.faults))
	endFaults()
	user.Wait()
	s.crashes.Wait()
	w.trace("the faults have ended")
	s.checkRecovery(ctx, random)
	return s.succeeded, s.began
}

// planStackFaults spreads the usual faults over several deployments.
func (w *world) planStackFaults(kinds []faultKind) []fault {
	if kinds == nil { // the Engine API, which evaluates releases, does not read the host's simulated clock
		kinds = slices.DeleteFunc(slices.Clone(allFaults), func(k faultKind) bool { return k == clockJump })
	}
	plan := w.planFaults(w.random(2), kinds)
	for i, f := range plan {
		plan[i].at *= 3
		if silencesHost := f.kind == power || f.kind == isolate || f.kind == kill; silencesHost && f.size%2 == 0 {
			plan[i].lasts += 30 * time.Second // so that its node is Down
		}
	}
	return plan
}

// playTurn runs one command, or two at once.
func (s *stackRun) playTurn(ctx context.Context, random *rand.Rand) {
	var rival sync.WaitGroup
	defer rival.Wait()
	first := s.drawCommand(random)
	if random.IntN(3) == 0 {
		second, delay := s.drawCommand(random), pick(random, 0, upTo(random, 3*time.Second), upTo(random, 20*time.Second))
		rival.Go(func() {
			time.Sleep(delay)
			_ = s.execute(ctx, second)
		})
	}
	_ = s.execute(ctx, first) // any command may fail during faults
}

// execute runs a command and checks its result.
func (s *stackRun) execute(ctx context.Context, c *stackCommand) error {
	s.mu.Lock()
	s.began++
	c.began = time.Now()
	c.name = fmt.Sprintf("#%d (%s at %s)", s.began, c.name, c.conn.h)
	s.mu.Unlock()
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	if c.stopsAfter > 0 {
		defer time.AfterFunc(c.stopsAfter, func() {
			s.w.trace("COMMAND %s is interrupted, by SIGKILL: %t", c.name, c.byKill)
			c.conn.killed.Store(c.byKill)
			interrupt()
		}).Stop()
	}
	s.w.trace("COMMAND %s", c.name)
	err := s.w.execute(ctx, c.conn, c.run)
	s.w.trace("COMMAND %s has ended, error: %v", c.name, err)
	s.checkResult(c, err)
	s.checkReleases()
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.succeeded++
	}
	return err
}

func pick[T any](random *rand.Rand, of ...T) T { return of[random.IntN(len(of))] }

func upTo(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(limit))).Round(time.Millisecond)
}
