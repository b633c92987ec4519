package docker_test

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
)

func TestWhichExitsFinishAnInitService(t *testing.T) {
	for name, tt := range map[string]struct {
		runs                              time.Duration
		policy                            *swarm.RestartPolicy
		unlabeled, listens, stopped, want bool
	}{
		"a migration":                   {runs: time.Minute, want: true},
		"a service of Docker's command": {runs: time.Minute, unlabeled: true},
		"a policy that was added later": {runs: time.Minute, policy: &swarm.RestartPolicy{Condition: "any"}},
		"a server that quits":           {runs: time.Minute, listens: true},
		"a worker that is stopped":      {stopped: true},
		"a worker with a time limit":    {runs: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			withBench(t, func(b *bench) {
				b.e.SetImage("app:1", fake.Program{Exits: tt.runs})
				b.rt.Listeners = func(int) (open map[uint16]int, _ error) {
					if tt.listens {
						open = map[uint16]int{80: 0}
					}
					return open, nil
				}
				task := b.task("app:1")
				if task.Spec.RestartPolicy = tt.policy; !tt.unlabeled {
					task.ServiceAnnotations.Labels = map[string]string{cluster.LabelMaybeInit: "true"}
				}
				c := b.controller(task)
				if b.up(c); tt.stopped {
					b.must(b.e.Stop(b.Context(), b.e.Ids()[0], nil))
				}
				b.must(c.Wait(b.Context()))
				if got := c.FinishedInit(b.Context()); got != tt.want {
					b.Errorf("finished: %t", got)
				}
			})
		})
	}
}
