package orchestrator

import (
	"fmt"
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
	s.do("node add n1 n2")
	s.do("service web replicas=3 delay=30s order=%s", c.order)
	s.run(time.Minute)
	s.pulling = map[string]bool{"web": c.slowStep == swarm.TaskStatePreparing}
	s.frozen["app:2"] = c.slowStep == swarm.TaskStateStarting
	s.do("service web image=app:2")
	s.run(20 * time.Second)
	s.pulling, s.frozen["app:2"] = nil, false
	s.run(c.uptime)
	if c.newLeader {
		s.do("leader")
	}
	s.do("fail web.1")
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

// Without RunningSince, a crash counts unless the task has outlived the monitor period by more than any usual start.
func TestASlowStartIsNoUptimeBesideAnOlderManager(t *testing.T) {
	for _, order := range []string{swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst} {
		for _, slowStep := range []swarm.TaskState{swarm.TaskStatePreparing, swarm.TaskStateStarting} {
			for uptime, want := range map[time.Duration]swarm.UpdateState{
				2 * time.Second:  swarm.UpdateStatePaused,
				70 * time.Second: swarm.UpdateStateCompleted,
			} {
				s, c := newSim(t), crashCase{order, slowStep, uptime, true}
				s.olderManager = true
				if got := c.play(s); got != want {
					t.Errorf("%+v: the update is %s, want %s", c, got, want)
				}
			}
		}
	}
}

// A version that has worked becomes the target of the next rollback.
func TestASlowStartDoesNotShowThatAVersionWorks(t *testing.T) {
	for _, olderManager := range []bool{false, true} {
		s := newSim(t)
		s.olderManager = olderManager
		s.do("node add n1")
		s.do("service web replicas=1")
		s.run(time.Minute)
		s.frozen["app:2"] = true
		s.do("service web image=app:2")
		s.run(20 * time.Second)
		s.frozen["app:2"] = false
		s.run(time.Second)
		s.do("fail web.1")
		s.run(time.Second)
		snap := s.state.Snapshot()
		if !NeverWorked(snap, snap.Service("web"), s.now) {
			t.Errorf("beside an older manager (%t), a replica that ran for a second has worked", olderManager)
		}
	}
}
