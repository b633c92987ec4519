package docker_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
)

func TestAPauseIsNoFailedHealthCheck(t *testing.T) {
	withBench(t, func(b *bench) {
		b.e.SetImage("db:1", fake.Program{Health: time.Second})
		c := b.controller(b.task("db:1"))
		b.up(c)
		st, _ := c.Status()
		ended := make(chan error, 1)
		go func() { ended <- c.Wait(b.Context()) }()
		for _, paused := range []bool{true, false} {
			b.e.SetPaused(st.ContainerID, paused)
			time.Sleep(90 * time.Second)
			synctest.Wait()
			if len(ended) > 0 {
				b.Fatalf("paused %v: the task has ended: %v", paused, <-ended)
			}
		}
		// The status is "unhealthy" already, so no event tells of the checks that fail now.
		b.e.Sicken(st.ContainerID)
		began := time.Now()
		b.wantErr(<-ended, "task: non-zero exit (0): dockerexec: unhealthy container")
		if d := time.Since(began); d > 2*time.Second {
			b.Errorf("noticed the failure after %s", d)
		}
	})
}
