package volumetransfer

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestMoveSaysWhatTheFirstHealthCheckCosts(t *testing.T) {
	check := []string{"CMD", "pg_isready"}
	for _, c := range []struct {
		health container.HealthConfig
		engine string
		adds   string
	}{
		{container.HealthConfig{Test: check}, "25.0.3", ""},
		{container.HealthConfig{Test: check, Interval: 10 * time.Second}, "24.0.9", "10s"},
		{container.HealthConfig{Test: check, Interval: time.Second}, "20.10.24", ""},
		{container.HealthConfig{Test: check, StartPeriod: time.Minute, StartInterval: time.Second}, "20.10.24", "30s"},
		{container.HealthConfig{Test: []string{"NONE"}}, "20.10.24", ""},
	} {
		inWorld(t, []string{"data"}, func(w *world) {
			w.create("checked", []string{"data"}, func(s *cluster.Service) {
				s.Spec.TaskTemplate.ContainerSpec.Healthcheck = &c.health
			})
			w.expectOn("checked", "a")
			w.editNode("b", func(n *cluster.Node) { n.Description.Engine.EngineVersion = c.engine })
			dry, err := w.move(request{Node: "b", DryRun: true})
			_, rest, _ := strings.Cut(strings.Join(dry.Notes, "\n"), "health check, which adds ")
			if adds, _, _ := strings.Cut(rest, " "); err != nil || adds != c.adds {
				t.Errorf("%+v: the notes are %q (%v); want that it adds %q", c.health, dry.Notes, err, c.adds)
			}
		})
	}
}
