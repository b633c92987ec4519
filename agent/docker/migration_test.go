package docker_test

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

func TestAMigrationThatTurnsUnhealthyRunsToItsEnd(t *testing.T) {
	for name, c := range map[string]struct {
		timeout   time.Duration
		job       *swarm.Version
		schedule  string
		completes bool
	}{
		"migration":     {timeout: outcome.NoHealthTimeout, completes: true},
		"job":           {job: &swarm.Version{}, completes: true},
		"scheduled job": {job: &swarm.Version{}, schedule: "@daily"},
		"worker":        {timeout: time.Hour},
	} {
		withBench(t, func(b *bench) {
			check := &container.HealthConfig{Test: []string{"CMD", "check"}, Retries: 1}
			b.e.SetImage("app:1", fake.Program{Exits: 10 * time.Minute, Healthcheck: check, ManualChecks: true})
			task := b.task("app:1")
			task.JobIteration, task.ServiceAnnotations.Labels = c.job, map[string]string{cluster.LabelSchedule: c.schedule}
			ctl := b.controller(task)
			ctl.Readiness.Set(protocol.Readiness{HealthTimeout: c.timeout})
			time.AfterFunc(time.Second, func() { b.e.RecordCheck(task.FullName(), time.Now(), 0) })
			time.AfterFunc(5*time.Minute, func() { b.e.RecordCheck(task.FullName(), time.Now(), 1) })
			b.up(ctl)
			if err := ctl.Wait(b.Context()); (err == nil) != c.completes {
				b.Errorf("%s: %v", name, err)
			}
		})
	}
}
