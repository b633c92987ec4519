package docker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// processes shows the containers of a fake engine. Only SIGKILL ends them.
type processes struct {
	e       *fake.Engine
	hidden  bool // the engine is in another PID namespace
	signals []syscall.Signal
}

func (p *processes) Sees(string, int) bool { return !p.hidden }

func (p *processes) Runs(id string, _ int) (runs, known bool) {
	return slices.ContainsFunc(p.e.Instances(), func(i fake.Instance) bool { return i.ID == id && i.Running }), true
}

func (p *processes) Signal(id string, _ int, sig syscall.Signal) error {
	if p.signals = append(p.signals, sig); sig == syscall.SIGKILL {
		p.e.Kill(id)
	}
	return nil
}

// withPresence is withBench with a runtime that notices when the engine goes.
func withPresence(t *testing.T, f func(b *bench, p *processes)) {
	withBench(t, func(b *bench) {
		p := &processes{e: b.e}
		ping := func(ctx context.Context) error { _, err := b.e.Info(ctx); return err }
		b.rt.Processes, b.rt.Presence = p, docker.NewPresence(b.e, ping, func(bool) {})
		b.rt.Watcher = docker.NewWatcher(b.e, node1, slog.New(slog.DiscardHandler))
		b.rt.Watcher.Broken = b.rt.Presence.Lose
		go b.rt.Watcher.Run(b.Context())
		go b.rt.Presence.Run(b.Context())
		b.e.SetImage("web:1", fake.Program{})
		synctest.Wait()
		f(b, p)
	})
}

// waitAfter repeats Wait as a runner does, and calls event meanwhile. It returns Wait's result within limit.
func (b *bench) waitAfter(c *docker.Controller, limit time.Duration, event func()) error {
	ctx, cancel := context.WithTimeout(b.Context(), limit)
	defer cancel()
	result := make(chan error)
	go func() {
		err := c.Wait(ctx)
		for ; errors.Is(err, engineclient.ErrUnavailable) && ctx.Err() == nil; err = c.Wait(ctx) {
			time.Sleep(100 * time.Millisecond)
		}
		result <- err
	}()
	synctest.Wait()
	event()
	return <-result
}

func endedWithEngine(err error) bool {
	task := &cluster.Task{}
	task.Status = swarm.TaskStatus{State: swarm.TaskStateFailed, Err: fmt.Sprint(err)}
	return task.EndedWithEngine()
}

func TestTaskEndsWithItsProcessWhileTheEngineIsGone(t *testing.T) {
	for name, tc := range map[string]struct {
		event  func(e *fake.Engine, id string)
		hidden bool
		within time.Duration // 0: the task goes on
	}{
		"stopped":      {event: func(e *fake.Engine, _ string) { e.Shutdown() }, within: time.Second / 4},
		"crashed":      {event: func(e *fake.Engine, _ string) { e.Crash() }, within: time.Second / 4},
		"live restore": {event: func(e *fake.Engine, _ string) { e.Vanish() }},
		"ends later": {within: time.Minute + time.Second/4, event: func(e *fake.Engine, id string) {
			e.Vanish()
			time.Sleep(time.Minute)
			e.Kill(id)
		}},
		"hangs": {within: 18 * time.Second, event: func(e *fake.Engine, id string) {
			e.Hang()
			e.Kill(id)
		}},
		"other PID namespace": {event: func(e *fake.Engine, _ string) { e.Crash() }, hidden: true},
	} {
		t.Run(name, func(t *testing.T) {
			withPresence(t, func(b *bench, p *processes) {
				p.hidden = tc.hidden
				c := b.controller(b.task("web:1"))
				b.up(c)
				st, _ := c.Status()
				limit := tc.within
				if limit == 0 {
					limit = 5 * time.Minute
				}
				err := b.waitAfter(c, limit, func() { tc.event(b.e, st.ContainerID) })
				if endedWithEngine(err) != (tc.within > 0) || !b.rt.Presence.Gone() {
					b.Errorf("Wait returned %v; the engine is gone: %t", err, b.rt.Presence.Gone())
				}
				if tc.within > 0 && strings.Contains(err.Error(), "not running") == (name == "hangs") {
					b.Errorf("the error confuses a slow engine and a stopped one: %v", err)
				}
			})
		})
	}
}

func TestJobThatCompletesDuringARestartOfTheEngine(t *testing.T) {
	for away, completes := range map[time.Duration]bool{20 * time.Second: true, time.Minute: false} {
		withPresence(t, func(b *bench, _ *processes) {
			task := b.task("web:1")
			task.JobIteration = &swarm.Version{}
			c := b.controller(task)
			b.up(c)
			st, _ := c.Status()
			err := b.waitAfter(c, time.Hour, func() {
				b.e.Vanish()
				b.e.Exit(st.ContainerID, 0)
				time.Sleep(away)
				b.e.Return()
			})
			if completes && err != nil || !completes && !endedWithEngine(err) {
				b.Errorf("engine away for %s: %v", away, err)
			}
			if time.Sleep(time.Second); b.rt.Presence.Gone() {
				b.Error("the engine's return was not noticed")
			}
		})
	}
}

func TestShutdownWithoutTheEngine(t *testing.T) {
	withPresence(t, func(b *bench, p *processes) {
		task := b.task("web:1")
		task.Spec.ContainerSpec.StopSignal, task.Spec.ContainerSpec.StopGracePeriod = "SIGQUIT", new(7*time.Second)
		running := b.controller(task)
		b.up(running)
		other := b.task("web:1")
		other.ID = "task2"
		prepared := b.controller(other)
		b.must(prepared.Prepare(b.Context()))
		b.e.Vanish()
		synctest.Wait()

		began := time.Now()
		b.must(prepared.Shutdown(b.Context()))
		b.must(running.Shutdown(b.Context()))
		took := time.Since(began).Round(time.Second)
		if !slices.Equal(p.signals, []syscall.Signal{syscall.SIGQUIT, syscall.SIGKILL}) || took != 9*time.Second {
			b.Errorf("stopped by %v in %s", p.signals, took)
		}
		if err := running.ConfirmStop(b.Context()); !errors.Is(err, engineclient.ErrUnavailable) {
			b.Errorf("confirmed without the engine: %v", err)
		}
		b.e.Return()
		time.Sleep(time.Second)
		b.must(running.ConfirmStop(b.Context()))
	})
}

func TestPrunedContainerIsCreatedAgain(t *testing.T) {
	withBench(t, func(b *bench) {
		b.e.SetImage("web:1", fake.Program{})
		c := b.controller(b.task("web:1"))
		b.must(c.Prepare(b.Context()))
		pruned, _ := c.Status()
		b.must(b.e.Remove(b.Context(), pruned.ContainerID))
		b.must(c.Start(b.Context()))
		st, _ := c.Status()
		if b.e.Starts(st.ContainerID) != 1 {
			b.Fatalf("the task has no running container: %s", b.e.Describe())
		}
		// A container that has run must not run again.
		b.must(b.e.Remove(b.Context(), st.ContainerID))
		if err := c.Start(b.Context()); err == nil || b.e.Describe() != "" {
			b.Errorf("Start returned %v and made %q", err, b.e.Describe())
		}
	})
}

func TestNetworkWithoutItsBridgeIsMadeAgain(t *testing.T) {
	withBench(t, func(b *bench) {
		ns, exists := b.rt.Networks, true
		ns.HasDevice = func(string) bool { return exists }
		n := swarm.Network{ID: "net1"}
		n.Spec.Name = "front"
		want := bridges.Bridge(n, netip.MustParsePrefix("10.0.1.9/24"))
		ensure := func() (id string) {
			b.must(ns.Ensure(b.Context(), want))
			list, err := b.e.Networks(b.Context(), engineclient.LabelNetworkID, "net1")
			if b.must(err); len(list) != 1 {
				b.Fatalf("networks: %v", list)
			}
			return list[0].ID
		}
		first := ensure()
		for _, exists = range []bool{true, false} {
			listed, err := ns.List(b.Context())
			if b.must(err); listed[0].Same(want) != exists || (ensure() == first) != exists {
				b.Errorf("with bridge: %t; listed as %+v", exists, listed[0])
			}
		}
	})
	if !bridges.HasDevice("lo") || bridges.HasDevice("no-such-device") {
		t.Error("HasDevice is wrong about this machine")
	}
}
