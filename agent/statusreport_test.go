package agent

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestPreparingWaitsForTheNextState(t *testing.T) {
	const step = 150 * time.Millisecond
	for _, tc := range []struct {
		name   string
		delay  time.Duration
		states []swarm.TaskState // one for each step
		want   []string
	}{
		{"small cluster", 0, []swarm.TaskState{"preparing", "ready", "starting", "running"},
			[]string{"preparing 10ms", "ready 160ms", "starting 310ms", "running 450ms"}},
		{"large cluster", time.Second, []swarm.TaskState{"preparing", "ready", "starting", "running"},
			[]string{"ready 160ms", "starting 310ms", "running 450ms"}},
		{"failure", time.Second, []swarm.TaskState{"preparing", "rejected"}, []string{"rejected 160ms"}},
		{"slow pull", time.Second, []swarm.TaskState{"accepted", "preparing"}, []string{"preparing 1.01s"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, began := newStatusReporter(), time.Now()
				r.preparingDelay.Store(int64(tc.delay))
				var got []string
				go r.run(t.Context(), func(m protocol.FromAgent) error {
					got = append(got, fmt.Sprintf("%s %s", m.Status.Tasks[0].Status.State, time.Since(began)))
					r.ack(m.Status.Seq)
					return nil
				})
				for _, state := range tc.states {
					r.put(protocol.TaskStatus{ID: "task", Status: swarm.TaskStatus{State: state}})
					time.Sleep(step)
				}
				time.Sleep(time.Minute)
				synctest.Wait()
				if !slices.Equal(got, tc.want) {
					t.Errorf("reports: got %q, want %q", got, tc.want)
				}
			})
		})
	}
}
