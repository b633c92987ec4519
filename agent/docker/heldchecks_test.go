package docker

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/healthcheck"
)

func TestFailuresDuringAHoldDoNotCount(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		hold, takes           time.Duration
		onNetwork, wasHealthy bool
		failures              int // until the container is unhealthy, with a check every 10 s
	}{
		"no hold":                        {0, 2 * s, true, true, 3},
		"hanging check":                  {45 * s, 2 * s, false, false, 7},
		"quick failure":                  {45 * s, 0, true, true, 7},
		"quick failure, other network":   {45 * s, 0, false, true, 3},
		"quick failure of a new replica": {45 * s, 0, true, false, 3},
		"endless holds":                  {time.Hour, 2 * s, true, true, 34},
	} {
		start, h := time.Unix(1e9, 0), &container.Health{Status: container.Unhealthy}
		ctl := &Controller{task: &cluster.Task{}, wasHealthy: c.wasHealthy, rt: &Runtime{
			Held: func(_ *cluster.Task, from, _ time.Time) (bool, bool) {
				held := from.Sub(start) < c.hold
				return held, held && c.onNetwork
			},
		}}
		have := container.InspectResponse{
			Config:            &container.Config{Healthcheck: &container.HealthConfig{Interval: 10*s - c.takes}},
			ContainerJSONBase: &container.ContainerJSONBase{State: &container.State{}},
		}
		for at := start.Add(10 * s); healthcheck.Status(have) != container.Unhealthy; at = at.Add(10 * s) {
			result := &container.HealthcheckResult{Start: at, End: at.Add(c.takes), ExitCode: 1}
			h.Log, h.FailingStreak = append(h.Log[max(0, len(h.Log)-4):], result), h.FailingStreak+1
			have.State.Health = h
			have.State.Health = ctl.withoutHeldChecks(have)
		}
		if h.FailingStreak != c.failures {
			t.Errorf("%s: unhealthy after %d failures, want %d", name, h.FailingStreak, c.failures)
		}
	}
}
