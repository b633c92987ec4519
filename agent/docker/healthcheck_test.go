package docker_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestAPauseIsNoFailedHealthCheck(t *testing.T) {
	withBench(t, func(b *bench) {
		b.e.SetImage("db:1", fake.Program{Health: time.Second})
		c := b.controller(b.task("db:1"))
		b.up(c)
		st, _ := c.Status()
		exited := make(chan error, 1)
		go func() { exited <- c.Wait(b.Context()) }()
		for _, paused := range []bool{true, false} {
			b.e.SetPaused(st.ContainerID, paused)
			time.Sleep(90 * time.Second)
			synctest.Wait()
			if len(exited) > 0 {
				b.Fatalf("paused %v: the task has ended: %v", paused, <-exited)
			}
		}
		// The status is "unhealthy" already, so no event tells of the checks that fail now.
		b.e.Sicken(st.ContainerID)
		began := time.Now()
		b.wantErr(<-exited, "task: exit (0): dockerexec: unhealthy container")
		if d := time.Since(began); d > 2*time.Second {
			b.Errorf("noticed the failure after %s", d)
		}
	})
}

func TestAContainerThatWasNeverHealthyRunsUntilItsTimeout(t *testing.T) {
	for _, c := range []struct {
		told    protocol.Readiness
		raised  time.Duration // the timeout after 30 s
		stopped time.Duration
		overdue bool
	}{
		{protocol.Readiness{Timeout: time.Minute}, 0, 15 * time.Second, false},
		{protocol.Readiness{HealthTimeout: time.Second}, time.Second, 15 * time.Second, false},
		{protocol.Readiness{HealthTimeout: time.Minute}, time.Hour, time.Hour, true},
		{protocol.Readiness{HealthTimeout: time.Minute, Rollback: true}, time.Minute, time.Minute, true},
	} {
		withBench(t, func(b *bench) {
			b.e.SetImage("db:1", fake.Program{Health: 15 * time.Second, Sick: true})
			ctl, overdue := b.controller(b.task("db:1")), false
			ctl.Problem = func(string) { overdue = ctl.Overdue() != nil }
			ctl.Readiness.Set(c.told)
			b.must(ctl.Prepare(b.Context()))
			raise := time.AfterFunc(30*time.Second, func() { ctl.Readiness.Set(protocol.Readiness{HealthTimeout: c.raised}) })
			defer raise.Stop()
			began := time.Now()
			err := ctl.Start(b.Context())
			if d := time.Since(began); err == nil || d != c.stopped || overdue != c.overdue {
				b.Errorf("%+v: after %s, overdue %t: %v", c.told, d, overdue, err)
			}
		})
	}
}

func TestAnEarlySuccessOfASetupServerDoesNotCount(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		exposes       string
		listens, runs time.Duration
	}{
		"ready server":             {"5432/tcp", 0, s},
		"setup server":             {"5432/tcp", 4 * s, 4 * s},
		"worker":                   {"", time.Hour, s},
		"worker in a server image": {"5432/tcp", time.Hour, 30 * s},
	} {
		withBench(t, func(b *bench) {
			b.e.SetImage("db:1", fake.Program{Health: s, Exposes: c.exposes})
			task, began := b.task("db:1"), time.Now()
			task.Spec.ContainerSpec.Labels = map[string]string{"miniswarm.health.counts-after": "30s"} // as the Adapter does
			b.rt.Listeners = func(int) (map[uint16]int, error) {
				if time.Since(began) < c.listens {
					return nil, nil
				}
				return map[uint16]int{5432: 0}, nil
			}
			ctl := b.controller(task)
			b.must(ctl.Prepare(b.Context()))
			began = time.Now()
			b.must(ctl.Start(b.Context()))
			if d := time.Since(began); d != c.runs {
				b.Errorf("%s runs after %s, want %s", name, d, c.runs)
			}
		})
	}
}
