package orchestrator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// crashCase is an update of three replicas, the first of which takes 20 s to run and then crashes.
type crashCase struct {
	order string
	// slowStep is the state in which the replica spends that time.
	slowStep  swarm.TaskState
	uptime    time.Duration
	newLeader bool
}

func (c crashCase) play(s *sim) swarm.UpdateState {
	do := func(line string) {
		if _, err := s.command(strings.Fields(line)); err != nil {
			s.t.Fatalf("%s: %v", line, err)
		}
	}
	do("node add n1 n2")
	do("service web replicas=3 delay=30s order=" + c.order)
	s.run(time.Minute)
	s.pulling = map[string]bool{"web": c.slowStep == swarm.TaskStatePreparing}
	s.frozen["app:2"] = c.slowStep == swarm.TaskStateStarting
	do("service web image=app:2")
	s.run(20 * time.Second)
	s.pulling, s.frozen["app:2"] = nil, false
	s.run(c.uptime)
	if c.newLeader {
		do("leader")
	}
	do("fail web.1")
	s.run(10 * time.Minute)
	return updateState(s.state.Snapshot().Service("web"))
}

var crashOutcomes = map[time.Duration]swarm.UpdateState{
	2 * time.Second: swarm.UpdateStatePaused,
	8 * time.Second: swarm.UpdateStateCompleted,
}

func TestTheMonitorPeriodBeginsWhenATaskRuns(t *testing.T) {
	for _, order := range []string{swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst} {
		for _, slowStep := range []swarm.TaskState{swarm.TaskStatePreparing, swarm.TaskStateStarting} {
			for uptime, want := range crashOutcomes {
				for _, newLeader := range []bool{false, true} {
					c := crashCase{order, slowStep, uptime, newLeader}
					t.Run(fmt.Sprintf("%s,%s,%s,%t", order, slowStep, uptime, newLeader), func(t *testing.T) {
						if got := c.play(newSim(t)); got != want {
							t.Errorf("the update is %s, want %s", got, want)
						}
					})
				}
			}
		}
	}
}

// Without RunningSince, the end of the replaced task shows when a pull was over.
func TestASlowPullIsNoUptimeBesideAnOlderManager(t *testing.T) {
	for _, order := range []string{swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst} {
		for uptime, want := range crashOutcomes {
			s, c := newSim(t), crashCase{order, swarm.TaskStatePreparing, uptime, true}
			s.olderManager = true
			if got := c.play(s); got != want {
				t.Errorf("%+v: the update is %s, want %s", c, got, want)
			}
		}
	}
}
