package orchestrator

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
)

// visitedSim is a sim in which each replica of web gets requests, and the leader evaluates them once a second.
type visitedSim struct {
	*sim
	perSecond uint64
	// fails reports whether a task fails its requests at the present time.
	fails   func(t *cluster.Task) bool
	tallies map[uint64][]usage.Tally
}

func isNewImage(t *cluster.Task) bool { return t.Spec.ContainerSpec.Image == "app:2" }

// release updates web, and returns how the update ends, when, and how many old replicas run half a minute later.
func (s *visitedSim) release(settings string) (end swarm.UpdateStatus, took time.Duration, old int) {
	s.tallies = map[uint64][]usage.Tally{}
	s.planner.Tallies = func(string) map[uint64][]usage.Tally { return s.tallies }
	s.planner.Reset(s.state.Snapshot()) // as a leader does
	s.runScript("node add n1 n2\n\nnetwork add ingress ingress")
	s.runScript("service web domain=a.test:80 " + settings)
	s.visit(30)
	s.runScript("service web image=app:2")
	for s.visit(1); s.web().UpdateStatus.State == swarm.UpdateStateUpdating && took < time.Hour; s.visit(1) {
		took += time.Second
	}
	end = *s.web().UpdateStatus
	s.visit(30)
	for t := range s.state.Snapshot().TasksOfService("web") {
		if t.Running() && !isNewImage(t) {
			old++
		}
	}
	return end, took, old
}

func (s *visitedSim) web() *cluster.Service { return s.state.Snapshot().Service("web") }

func (s *visitedSim) visit(seconds int) {
	for range seconds {
		s.run(time.Second)
		snap, sums := s.state.Snapshot(), map[uint64]usage.Tally{}
		for t := range snap.TasksOfService("web") {
			if t.Running() && s.perSecond > 0 {
				sum := sums[t.SpecVersion.Index]
				if sum.Time, sum.Requests = s.now, sum.Requests+s.perSecond; s.fails(t) {
					sum.Errors += s.perSecond
				}
				sums[t.SpecVersion.Index] = sum
			}
		}
		for version, sum := range sums {
			s.tallies[version] = append(s.tallies[version], sum)
		}
		if errorrate.IsEvaluated(&s.web().Service) {
			s.store(errorrate.Evaluate(snap, s.web(), s.tallies, s.now))
		}
	}
}

func (s *visitedSim) store(j errorrate.Evaluation) {
	if j == (errorrate.Evaluation{}) {
		return
	}
	snap, next := s.state.Snapshot(), new(*s.web())
	if j.Failure != "" {
		next = FailUpdate(snap, next, j.Failure)
	}
	status := *next.UpdateStatus
	status.Message = cmp.Or(j.Message, status.Message)
	statuscode.SetUpdate(next, status, cluster.UpdateDetails{ErrorRate: j.Result})
	s.commit(cluster.UpdateOf(next))
}

// The replicas of a sim start at once, so an update would replace them all before the first report.
func TestTheDefaultErrorRateLimit(t *testing.T) {
	for _, order := range []string{"stop-first", "start-first"} {
		for _, size := range [][2]int{{2, 1}, {4, 1}, {4, 2}} {
			settings := fmt.Sprintf("replicas=%d parallelism=%d order=%s", size[0], size[1], order)
			t.Run(settings, func(t *testing.T) {
				s := &visitedSim{sim: newSim(t)}
				end, withoutTraffic, _ := s.release(settings)
				if end.Message != "update completed" || withoutTraffic != 4*time.Second {
					t.Errorf("without traffic: %q after %s", end.Message, withoutTraffic)
				}

				s = &visitedSim{sim: newSim(t), perSecond: 6, fails: func(*cluster.Task) bool { return false }}
				end, took, _ := s.release(settings)
				if end.Message != "update completed" || took > withoutTraffic+2*time.Second { // one report, rounded up
					t.Errorf("a good version: %q after %s", end.Message, took)
				}

				s = &visitedSim{sim: newSim(t), perSecond: 6, fails: isNewImage}
				if end, took, old := s.release(settings); !errorrate.Failed(s.web()) || old == 0 || took > 15*time.Second {
					t.Errorf("a failing version: %q after %s, and %d old replicas run", end.Message, took, old)
				}

				s = &visitedSim{sim: newSim(t), perSecond: 6}
				s.fails = func(t *cluster.Task) bool { return isNewImage(t) && s.now.Sub(t.AppliedAt) <= 10*time.Second }
				if end, _, old := s.release(settings); end.Message != "update completed" || old > 0 {
					t.Errorf("a version that warms up: %q, and %d old replicas run", end.Message, old)
				}

				s = &visitedSim{sim: newSim(t), perSecond: 6}
				s.fails = func(*cluster.Task) bool { return s.web().UpdateStatus != nil }
				if end, _, _ := s.release(settings); end.Message != "update completed" {
					t.Errorf("both versions fail: %q", end.Message)
				}
			})
		}
	}
}

func TestTheDefaultErrorRateLimitWithOneReplica(t *testing.T) {
	for settings, wantOld := range map[string]int{"order=stop-first": 0, "order=start-first": 1, "failure=rollback": 1} {
		s := &visitedSim{sim: newSim(t), perSecond: 24, fails: isNewImage}
		end, _, old := s.release("replicas=1 " + settings)
		if statuscode.UpdateIn(&end).ErrorRate != cluster.ErrorRateWorse || old != wantOld {
			t.Errorf("%s: %q, and %d old replicas run", settings, end.Message, old)
		}
	}
}
