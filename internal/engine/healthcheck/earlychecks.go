package healthcheck

import (
	"cmp"
	"maps"
	"time"

	"github.com/docker/docker/api/types/container"
)

// An engine runs the first health check after a whole interval, and only a healthy replica gets traffic. So a container
// gets a start period that lasts until its first success, with a short start interval. The checks in that period are
// "early checks", and the user's configuration is the "declared check". The engine counts no failure in a start period,
// so the controller counts the failures that the declared check would have had.

const (
	// These are the engine's defaults.
	defaultInterval      = 30 * time.Second
	defaultStartInterval = 5 * time.Second

	earlyInterval = time.Second
	earlyPeriod   = 24 * time.Hour

	// labelCountsAfter marks a container with early checks. Its value is the time from the start to the first check
	// whose failure counts.
	labelCountsAfter = "miniswarm.health.counts-after"
)

// WithEarlyChecks returns config with early checks, if it or its image has a health check. It needs Docker Engine 25.
func WithEarlyChecks(config container.Config, ofImage *container.HealthConfig) container.Config {
	check := *cmp.Or(config.Healthcheck, &container.HealthConfig{})
	ofImage = cmp.Or(ofImage, &container.HealthConfig{})
	test := check.Test
	if len(test) == 0 { // the engine takes each unset field from the image
		test = ofImage.Test
	}
	if len(test) == 0 || test[0] == "NONE" {
		return config
	}
	interval := cmp.Or(check.Interval, ofImage.Interval, defaultInterval)
	period := cmp.Or(check.StartPeriod, ofImage.StartPeriod)
	startInterval := cmp.Or(check.StartInterval, ofImage.StartInterval)
	countsAfter := interval
	if period > 0 {
		countsAfter = period + cmp.Or(startInterval, defaultStartInterval)
	}
	check.StartPeriod = max(period, earlyPeriod)
	check.StartInterval = min(cmp.Or(startInterval, earlyInterval), interval)

	labels := map[string]string{}
	maps.Copy(labels, config.Labels)
	labels[labelCountsAfter] = countsAfter.String()
	config.Healthcheck, config.Labels = &check, labels
	return config
}

// EarlyFailures counts one failed early check for each interval. After a restart of the agent, it begins again with the
// five results that the engine keeps.
type EarlyFailures struct {
	count int
	seen  time.Time // when the last known check ended
	next  time.Time // a check that starts earlier is an extra one
}

// Observe returns the health that the container would have without the longer start period. With live-restore, a
// restart of the engine also puts a healthy container back into that period.
func (f *EarlyFailures) Observe(have container.InspectResponse) *container.Health {
	h, check := have.State.Health, have.Config.Healthcheck
	countsAfter, err := time.ParseDuration(have.Config.Labels[labelCountsAfter])
	if h == nil || check == nil || err != nil {
		return h
	}
	first := StartedAt(have).Add(countsAfter)
	for _, result := range h.Log {
		if result == nil || !result.End.After(f.seen) {
			continue
		}
		f.seen = result.End
		switch {
		case result.ExitCode == 0:
			f.count = 0
		case !result.Start.Before(first) && !result.Start.Before(f.next):
			f.count++
			f.next = result.End.Add(Interval(check))
		}
	}
	if h.Status != container.Starting || f.count < Retries(have) {
		return h
	}
	return &container.Health{Status: container.Unhealthy, FailingStreak: f.count, Log: h.Log}
}

// maxSetupWait keeps a long interval from using up the ready timeout of a worker that has a server's image.
const maxSetupWait = time.Minute

// FirstDeclaredCheck returns about how long after its start a container would have been checked without early checks,
// or 0 if it has none.
func FirstDeclaredCheck(have container.InspectResponse) time.Duration {
	countsAfter, err := time.ParseDuration(have.Config.Labels[labelCountsAfter])
	if err != nil {
		return 0
	}
	if check := have.Config.Healthcheck; check != nil && countsAfter != Interval(check) {
		// It has a start period of its own, in which Docker Engine 25 and 26 still wait for a whole interval.
		return max(min(countsAfter, defaultStartInterval), min(Interval(check), maxSetupWait))
	}
	return countsAfter
}

// LateFirstCheck returns the interval of a container without early checks, 0 if that delays its traffic very little.
func LateFirstCheck(have container.InspectResponse) time.Duration {
	check := have.Config.Healthcheck
	if check == nil || have.Config.Labels[labelCountsAfter] != "" {
		return 0
	}
	if interval := Interval(check); interval > defaultStartInterval {
		return interval
	}
	return 0
}
