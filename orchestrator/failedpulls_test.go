package orchestrator

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestUpdateRepeatsFailedPulls(t *testing.T) {
	const completed, paused = swarm.UpdateStateCompleted, swarm.UpdateStatePaused
	for name, tc := range map[string]struct {
		service, cannotPull, before string
		want                        swarm.UpdateState
		old, new                    int // running tasks
	}{
		"one node":         {"replicas=3", "n1", "", completed, 0, 3},
		"two nodes":        {"replicas=3", "n1 n2", "", completed, 0, 3},
		"no restarts":      {"replicas=3 restart=none", "n1", "", completed, 0, 3},
		"long delay":       {"replicas=3 restart-delay=1h", "n1", "", completed, 0, 3},
		"replica is down":  {"replicas=1 restart=none", "n1", "fail web.1; run 1s", completed, 0, 1},
		"all nodes":        {"replicas=3", "n1 n2 n3", "", paused, 3, 0},
		"all, no history":  {"replicas=3", "n1 n2 n3", "history 0", paused, 3, 0},
		"all, rollback":    {"replicas=3 failure=rollback", "n1 n2 n3", "", swarm.UpdateStateRollbackCompleted, 3, 0},
		"tied to a volume": {"replicas=1 volume=data", "n1", "", paused, 1, 0},
		"global":           {"global", "n1", "", paused, 3, 0},
	} {
		for _, order := range []string{"stop-first", "start-first"} {
			t.Run(name+"/"+order, func(t *testing.T) {
				s := newSim(t)
				do := func(script string) {
					for line := range strings.SplitSeq(strings.TrimSuffix(script, ";"), ";") {
						if _, err := s.command(strings.Fields(line)); err != nil {
							t.Fatal(err)
						}
					}
				}
				running := func(image string) (n int) {
					for task := range s.state.Snapshot().Tasks() {
						if task.Running() && task.Spec.ContainerSpec.Image == image {
							n++
						}
					}
					return n
				}
				do("node add n1 n2 n3; service web parallelism=1 order=" + order + " " + tc.service + "; run 1m;" + tc.before)
				least := running("app:1")
				if order == "stop-first" && tc.want == completed {
					least--
				}
				s.check = func() {
					if running("app:1")+running("app:2") < least {
						t.Fatalf("fewer than %d replicas run:\n%s", least, &s.log)
					}
				}
				s.cannotPull = strings.Fields(tc.cannotPull)
				do("service web image=app:2; run 1m")
				got := updateState(s.state.Snapshot().Service("web"))
				if got != tc.want || running("app:1") != tc.old || running("app:2") != tc.new {
					t.Errorf("the update is %s, want %+v:\n%s", got, tc, s.table())
				}
			})
		}
	}
}

func TestFailedPullLeavesNoDataBehind(t *testing.T) {
	s, _ := simWithReplicaVolumes(t, "deployed", "")
	s.cannotPull = []string{"n2"}
	s.runScript("service db image=app:2\n\nrun 5m")
	if s.runsOn("db") != "n2" || !paused(s.state.Snapshot().Service("db")) {
		t.Errorf("the update should pause, and the replica stay on n2:\n%s", s.table("db"))
	}
}

func TestFailedPullKeepsAReplicaWithItsBindMount(t *testing.T) {
	s := newSim(t)
	s.runScript("node add n1\n\nservice db")
	s.setService("db", func(c *cluster.Service) {
		c.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/srv", Target: "/d"}}
	})
	s.runScript("run 1m\n\nnode add n2")
	s.cannotPull = []string{"n1"}
	s.runScript("service db image=app:2\n\nrun 5m")
	if s.runsOn("db") != "n1" || !paused(s.state.Snapshot().Service("db")) {
		t.Errorf("the update should pause, and the replica stay on n1:\n%s", s.table("db"))
	}
}
