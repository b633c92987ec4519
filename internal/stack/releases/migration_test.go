package releases

import (
	"testing"

	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

func TestCommandWaitsForAServiceThatHasCompletedBefore(t *testing.T) {
	for _, tc := range []struct {
		name, between string
		seconds       int
		want          outcome.State
	}{
		{"after it has failed", "bad", 600, outcome.Progressing},
		{"after an interrupted deployment", "app:2", 0, outcome.Progressing},
		{"after it has proved to be a worker", "app:2", 600, outcome.Succeeded},
	} {
		s := newShop(t)
		s.deploy(service("step", "once:1", noRestart))
		s.deploy(service("step", tc.between, noRestart))
		s.pass(tc.seconds)
		s.deploy(service("step", "app:3", noRestart))
		snap := s.Snapshot()
		if got := Evaluate(snap, snap.ServiceNamed("shop_step"), outcome.Options{}, s.Now()); got.State != tc.want {
			t.Errorf("%s: got %+v, want %s", tc.name, got, tc.want)
		}
	}
}

func TestFormerMigrationDoesNotPostponeRollbacksForever(t *testing.T) {
	for seconds, want := range map[int]string{0: "shop_step", 600: ""} {
		s := newShop(t)
		s.deploy(service("web", "app:1"), service("step", "once:1", noRestart))
		s.deploy(service("web", "app:1"), service("step", "app:2", noRestart))
		s.pass(seconds)
		s.write(service("web", "app:2"), service("step", "app:2", noRestart))
		s.pass(1)
		snap := s.Snapshot()
		if got := outcome.RunningMigration(snap, snap.ServiceNamed("shop_web"), s.Now()); got != want {
			t.Errorf("after %d s, a rollback waits for %q, want %q", seconds, got, want)
		}
	}
}
