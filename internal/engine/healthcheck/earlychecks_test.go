package healthcheck

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
)

func TestEarlyChecksKeepTheTimeOfFailure(t *testing.T) {
	type check = container.HealthConfig
	const s = time.Second
	test := []string{"CMD", "check"}
	for name, c := range map[string]struct {
		own, image *check
		takes      time.Duration // each check
		passes     time.Duration // until then; afterwards the engine has restarted
		every      time.Duration // 0: no early checks
		fails      time.Duration
	}{
		"no check":       {own: &check{Interval: s}},
		"disabled":       {own: &check{Test: []string{"NONE"}}, image: &check{Test: test}},
		"defaults":       {own: &check{Test: test}, every: s, fails: 90 * s},
		"the image's":    {image: &check{Test: test, Interval: 60 * s}, every: s, fails: 180 * s},
		"short interval": {own: &check{Test: test, Interval: s / 2, Retries: 4}, every: s / 2, fails: 2 * s},
		"slow check":     {own: &check{Test: test, Interval: s}, takes: 9 * s, every: s, fails: 30 * s},
		"live-restore":   {own: &check{Test: test}, passes: 99 * s, every: s, fails: 160 * s},
		"start period": {
			own: &check{Interval: 10 * s}, image: &check{Test: test, StartPeriod: 60 * s, StartInterval: 2 * s},
			every: 2 * s, fails: 82 * s,
		},
	} {
		config := WithEarlyChecks(container.Config{Healthcheck: c.own}, c.image)
		if got := config.Healthcheck.StartInterval; got != c.every {
			t.Fatalf("%s: checks every %s, want %s", name, got, c.every)
		}
		if c.every == 0 {
			continue
		}
		if c.own == nil { // as the engine does
			config.Healthcheck.Interval = c.image.Interval
		}
		start, h := time.Unix(1e9, 0), &container.Health{Status: container.Starting}
		have := container.InspectResponse{Config: &config, ContainerJSONBase: &container.ContainerJSONBase{
			State: &container.State{StartedAt: start.Format(time.RFC3339), Health: h},
		}}
		var failures EarlyFailures
		var age time.Duration
		for age < time.Hour && failures.Observe(have).Status == container.Starting {
			age += c.every + c.takes
			result := &container.HealthcheckResult{Start: start.Add(age - c.takes), End: start.Add(age)}
			if age > c.passes {
				result.ExitCode = 1
			}
			h.Log = append(h.Log[max(0, len(h.Log)-4):], result)
		}
		if age != c.fails {
			t.Errorf("%s: unhealthy after %s, want %s", name, age, c.fails)
		}
	}
}

func TestTheFirstDeclaredCheckInAStartPeriod(t *testing.T) {
	const s = time.Second
	for interval, want := range map[time.Duration]time.Duration{0: 30 * s, s: 5 * s, 10 * s: 10 * s, time.Hour: 60 * s} {
		check := &container.HealthConfig{Test: []string{"CMD", "pg_isready"}, Interval: interval, StartPeriod: 60 * s}
		config := WithEarlyChecks(container.Config{Healthcheck: check}, nil)
		if got := FirstDeclaredCheck(container.InspectResponse{Config: &config}); got != want {
			t.Errorf("with interval %s: after %s, want %s", interval, got, want)
		}
	}
}
