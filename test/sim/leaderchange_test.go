package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// TestALeaderChangeDoesNotAlterAnUpdate plays each update twice: under one leader, and with a change of leader around
// the time at which its first replica starts and crashes.
func TestALeaderChangeDoesNotAlterAnUpdate(t *testing.T) {
	forSeeds(t, cmp.Or(*seeds, ordinarySeeds()), func(t *testing.T, seed uint64) {
		u := drawCrashingUpdate(rand.New(rand.NewPCG(seed, 0)))
		t.Logf("%+v", u)
		for _, changesLeader := range []bool{false, true} {
			r := run(t, options{seed: seed, stacks: true, script: func(ctx context.Context, s *stackRun) {
				if got, want := u.play(ctx, s, changesLeader), u.outcome(); got != want {
					s.w.violation("the update is %q, want %q; the leader has changed: %t", got, want, changesLeader)
				}
			}})
			r.report(t, seed)
		}
	})
}

// crashingUpdate is an update of a worker. Its first container exits after uptime, and all later ones keep running.
type crashingUpdate struct {
	Replicas      int
	Order, Action string
	Pull, Uptime  time.Duration
	// Fault ends the leader's term, FaultAt after the update has begun.
	Fault   faultKind
	FaultAt time.Duration
}

// drawCrashingUpdate draws at least two replicas. If the last replica crashes during an election in which its monitor
// period ends, the next leader can complete the update before the report arrives (docs/reference/updates.md).
func drawCrashingUpdate(random *rand.Rand) crashingUpdate {
	early := time.Second + upTo(random, cluster.DefaultMonitor-1500*time.Millisecond)
	late := cluster.DefaultMonitor + time.Second + upTo(random, 3*time.Second)
	u := crashingUpdate{
		Replicas: 2 + random.IntN(2),
		Order:    pick(random, startFirst, stopFirst),
		Action:   pick(random, pauseUpdate, rollBack),
		Pull:     upTo(random, 40*time.Second),
		Uptime:   pick(random, early, early, late),
		Fault:    pick(random, kill, power, isolate, transfer),
	}
	u.FaultAt = max(0, u.Pull-2*time.Second) + upTo(random, u.Uptime+2*time.Second)
	return u
}

func (u crashingUpdate) outcome() swarm.UpdateState {
	switch {
	case u.Uptime > cluster.DefaultMonitor:
		return swarm.UpdateStateCompleted
	case u.Action == rollBack:
		return swarm.UpdateStateRollbackCompleted
	}
	return swarm.UpdateStatePaused
}

func (u crashingUpdate) file(image string) string {
	return strings.Join([]string{
		"services:",
		"  worker:",
		"    image: " + image,
		"    deploy:",
		"      placement: {constraints: [node.role == worker]}",
		fmt.Sprintf("      replicas: %d", u.Replicas),
		fmt.Sprintf("      update_config: {order: %s, failure_action: %s}", u.Order, u.Action),
	}, "\n")
}

// play returns the state in which the update ends.
func (u crashingUpdate) play(ctx context.Context, s *stackRun, changesLeader bool) (state swarm.UpdateState) {
	const oldImage, newImage = "worker:1", "worker:2"
	w, cli := s.w, &commands{ctx: ctx, w: s.w}
	w.invariants.allStartFirst.Store(u.Order == startFirst)
	w.programs.set(oldImage, &program{})
	w.programs.set(newImage, &program{lifetime: u.Uptime, exitCode: 1})
	for _, h := range w.hosts {
		h.engine.SetImage(oldImage, fake.Program{})
		h.engine.SetRegistry(newImage, fake.Registry{Takes: u.Pull}, fake.Program{})
	}
	if err := cli.deploy(u.file(oldImage), false); err != nil {
		w.violation("the first deployment: %v", err)
		return ""
	}
	if err := cli.run(func(ctx context.Context, env *commandEnv) error {
		svc, _, err := env.client.ServiceInspectWithRaw(ctx, inStack("worker"), swarm.ServiceInspectOptions{})
		if err == nil {
			svc.Spec.TaskTemplate.ContainerSpec.Image = newImage
			_, err = env.client.ServiceUpdate(ctx, svc.ID, svc.Version, svc.Spec, swarm.ServiceUpdateOptions{})
		}
		return err
	}); err != nil {
		w.violation("the update: %v", err)
		return ""
	}
	first := w.leader()
	term := first.store.Leadership().Term
	if changesLeader {
		plan := []fault{{kind: u.Fault, host: first.h, at: u.FaultAt, lasts: 10 * time.Second}}
		s.crashes.Go(func() { w.injectFaults(ctx, plan) })
	}
	isNew := func(r *replica) bool { return r.image == newImage }
	w.waitUntil(commandLimit, func() bool { return len(w.programs.filter(isNew)) > 0 })
	w.programs.set(newImage, &program{})
	s.crashes.Wait()
	w.waitUntil(commandLimit, func() bool {
		svc := w.newestSnapshot().ServiceNamed(inStack("worker"))
		state = updateState(svc)
		return !outcome.IsUpdating(svc.Service)
	})
	if last := w.requireLeader(); changesLeader && last != nil && last.store.Leadership().Term == term {
		w.violation("the leader has not changed")
	}
	return state
}
