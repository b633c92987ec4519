package converge

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

func TestASlowConnectionAddsNoPollsAfterTheDisplayEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := func(svc *swarm.Service, _ time.Duration) []swarm.Task {
			time.Sleep(2 * pollInterval)
			return []swarm.Task{task(svc, 1, swarm.TaskStateRunning, 0)}
		}
		r, d, _ := startRollout(t, map[string]timeline{"web": slow})
		time.Sleep(time.Minute) // the service has converged

		for range 30 { // select chooses at random
			d.lists = 0
			displaying := make(chan struct{})
			time.AfterFunc(2*pollInterval, func() { close(displaying) }) // during the first poll
			_, err := r.w.watchTasks(t.Context(), "web", &progressPrinter{quiet: true}, &serviceMonitor{}, displaying)
			if err != nil || d.lists != 2 {
				t.Fatalf("the wait took %d polls (%v), want 2", d.lists, err)
			}
		}
	})
}

func TestAnOverriddenScalingFails(t *testing.T) {
	for asked, want := range map[int]error{1: nil, 4: ErrOverridden} {
		synctest.Test(t, func(t *testing.T) {
			r, _, _ := startRollout(t, map[string]timeline{"web": runsAfter(0)}) // it has one replica
			r.w.OfRelease = false
			r.w.RememberCount("web", asked)
			_, err := r.w.watchTasks(t.Context(), "web", &progressPrinter{quiet: true}, &serviceMonitor{}, nil)
			if !errors.Is(err, want) {
				t.Errorf("scaled to %d: %v", asked, err)
			}
		})
	}
}
