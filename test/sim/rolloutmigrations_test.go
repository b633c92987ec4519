package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

// A former migration that never passes its image's health check may now be a worker, so its release needs a limit.
func TestAnUnhealthyMigrationOutlastsAnHour(t *testing.T) {
	need.Time(t)
	for name, tc := range map[string]struct {
		version func(time.Duration, int) stackVersion
		fails   bool
	}{
		"nothing depends on it":   {withLoneMigration, true},
		"a service depends on it": {withMigration, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := &behavior{name: name, old: tc.version(time.Second, 0), new: tc.version(62*time.Minute, 0)}
			b.only = func(c rolloutCase) bool { return c.check == imageCheck && c.history == afterGood }
			r := &rolloutRun{rolloutCase: casesOf(b)[0]}
			expect := func(when string, wantDecided, wantFailed bool) {
				decided, err := r.cli.newestResult()
				if decided != wantDecided || strings.Contains(fmt.Sprint(err), outcome.ErrNoExit.Error()) != wantFailed {
					r.w.violation("%s: decided %t, error %v", when, decided, err)
				}
				found := fmt.Sprint(problems.Services(r.w.leaderSnapshot(), time.Now()))
				if strings.Contains(found, "not become healthy") != wantFailed {
					r.w.violation("%s, doctor finds %s", when, found)
				}
			}
			r.run(t, false, func(context.Context) {
				r.installImages(r.w, r.new, r.new)
				began := time.Now()
				if err := r.cli.deploy(r.composeFile(r.new), true); !errors.Is(err, errNoResult) {
					r.w.violation("the release has ended early: %v", err)
				}
				time.Sleep(time.Until(began.Add(59 * time.Minute)))
				expect("within an hour", false, false)
				time.Sleep(2 * time.Minute)
				expect("after an hour", tc.fails, tc.fails)
				time.Sleep(2 * time.Minute)
				expect("after its exit", true, false)
				r.checkHistory()
				r.checkNoHarm()
			})
		})
	}
}
