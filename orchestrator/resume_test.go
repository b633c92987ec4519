package orchestrator

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/job/oneoff"
)

// comeBack does what the dispatcher does when a node returns that was only unreachable.
func (s *sim) comeBack(id string) {
	delete(s.down, id)
	snap := s.state.Snapshot()
	var running []string
	for t := range snap.TasksOfNode(id) {
		if t.Status.State == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateStarting {
			running = append(running, t.ID)
		}
	}
	ready := cluster.PatchNode(id, cluster.NodePatch{Status: &swarm.NodeStatus{State: swarm.NodeStateReady}})
	s.commit(append(Resume(snap, id, running), ready)...)
}

// strandedDatabase returns a cluster whose only replica, with a volume, is on n1, which is down.
func strandedDatabase(t *testing.T) (*sim, *cluster.Task) {
	s := newSim(t)
	for _, line := range [][]string{
		{"node", "add", "n1"}, {"service", "db", "replicas=1", "volume=data{{.Task.Slot}}"}, {"run", "1s"},
		{"node", "add", "n2"}, {"node", "down", "n1"}, {"run", "1s"},
	} {
		if _, err := s.command(line); err != nil {
			t.Fatal(err)
		}
	}
	for task := range s.state.Snapshot().TasksOfNode("n1") {
		if Kept(s.state.Snapshot(), task) {
			return s, task
		}
	}
	t.Fatalf("no task is kept:\n%s", s.table())
	return nil, nil
}

func TestTaskDoesNotResumeWithoutItsData(t *testing.T) {
	for name, v := range map[string]*cluster.Volume{
		"moved": {Name: "data1", Outdated: []cluster.OutdatedVolume{{Node: "n1", MovedTo: "n2"}}},
		"held":  {Name: "data1", Transfer: &cluster.VolumeTransfer{From: "n1", To: "n2", Hold: true}},
	} {
		s, task := strandedDatabase(t)
		s.commit(cluster.CreateOf(v))
		if snap := s.state.Snapshot(); Kept(snap, task) || len(Resume(snap, "n1", []string{task.ID})) > 0 {
			t.Errorf("the task continues with a volume that is %s", name)
		}
	}
}

// Otherwise the old task and its replacement would both run.
func TestResumeConflictsWithTheAssignmentOfAReplacement(t *testing.T) {
	s, task := strandedDatabase(t)
	late := Resume(s.state.Snapshot(), "n1", []string{task.ID})
	if _, err := s.command([]string{"service", "db", cluster.LabelStayWithVolumes + "=false"}); err != nil {
		t.Fatal(err)
	}
	s.run(time.Second)
	if _, err := s.state.Apply(&cluster.Txn{Time: s.now, Changes: late}, s.index+1); !cluster.Retryable(err) {
		t.Errorf("got %v, want a conflict:\n%s", err, s.table())
	}
}

func TestTaskResumesAfterAClockThatWasAhead(t *testing.T) {
	s, task := strandedDatabase(t)
	future := s.now.AddDate(1, 0, 0)
	older := *task
	older.ID, older.NodeID, older.Status.State = "older", "n2", swarm.TaskStateFailed
	older.Meta = swarm.Meta{Version: swarm.Version{Index: 1}, CreatedAt: future, UpdatedAt: future}
	s.state.Restore(&older)
	if len(Resume(s.state.Snapshot(), "n1", []string{task.ID})) == 0 {
		t.Error("an older task on another node keeps the task from resuming")
	}
}

func TestPlacementGroupResumesAsAWhole(t *testing.T) {
	for _, tc := range []struct{ slow, want string }{
		{"app:1", "n2"},   // db is not ready, so the ready replacements of the others are canceled too
		{"other:1", "n1"}, // db has started afresh, and may have new data
		{"none", "n1"},
	} {
		s, _ := simWithReplicaVolumes(t, "deployed", "")
		s.runScript("node pause n1\n\nservice other image=other:1\n\nrun 1m\n\nnode active n1")
		s.groupWithDB("")
		s.runScript("run 1m\n\nfreeze " + tc.slow + "\n\nnode down n2\n\nrun 10s\n\nnode back n2")
		wanted := 0
		for task := range s.state.Snapshot().Tasks() {
			if task.Wanted() {
				if wanted++; task.NodeID != tc.want {
					t.Errorf("%+v: %s", tc, s.describe(task))
				}
			}
		}
		if wanted != 3 {
			t.Errorf("%+v: %d tasks are wanted:\n%s", tc, wanted, s.table())
		}
	}
}

func TestAttachedOneOffWaitsAMinuteForItsNode(t *testing.T) {
	for silence, want := range map[string]swarm.TaskState{"59s": swarm.TaskStateRunning, "61s": swarm.TaskStateOrphaned} {
		s := newSim(t)
		s.runScript("node add n1\n\nservice db\n\noneoff dump db attached\n\nrun 1s")
		s.commit(oneoff.Start(s.state.Snapshot().Task("dump")))
		s.runScript("run 1s\n\nnode down n1\n\nrun " + silence + "\n\nnode back n1\n\nrun 1s")
		if got := s.state.Snapshot().Task("dump").Status.State; got != want {
			t.Errorf("after %s the task is %s, want %s", silence, got, want)
		}
	}
}

func TestInterruptionsBesideOtherEvents(t *testing.T) {
	const stopped = "node stop n1;run 5s;"
	for _, tc := range []struct{ service, script, want string }{
		{"replicas=2 order=start-first", stopped + "crash app:2;service w image=app:2", "[n1/app:1:2] paused"},
		{"replicas=2", stopped + "miss app:2;service w image=app:2", "[n1/app:1:2] paused"},
		{"volume=d", stopped + "service w image=app:2;run 20s", "[n1/app:2:1] completed"},
		{"global", stopped + "service w image=app:2;run 20s", "[n1/app:2:1 n2/app:2:1] completed"},
		{"restart=none", "service w replicas=2;run 1s;node down n1;run 1s;service w replicas=1", "[n2/app:1:1]"},
		// The replacement is not ready at the moment, but it has newer data, or has begun the work.
		{"volume=d " + cluster.LabelStayWithVolumes + "=false", "node down n1;run 1h;fail w.1", "[n2/app:1:1]"},
		{"job=1/1", "node down n1;run 10s;node pause n1;node drain n2", "[]"},
	} {
		s := newSim(t)
		script := "node add n1;service w " + tc.service + ";run 1s;node add n2;run 1s;" + tc.script +
			";run 1s;node back n1;run 2m"
		s.runScript(strings.ReplaceAll(script, ";", "\n\n"))
		if got := s.status(); !strings.HasPrefix(got, "w "+tc.want) {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}

func TestUpdateOfAPinnedReplicaWaitsForTheDaemon(t *testing.T) {
	s := newSim(t)
	s.runScript("node add n1\n\nservice db volume=d\n\nrun 1m\n\nnode stop n1\n\nservice db image=app:2")
	s.check = func() {
		if updateState(s.state.Snapshot().Service("db")) == swarm.UpdateStateCompleted {
			t.Fatalf("the update is complete:\n%s", s.table())
		}
	}
	if s.run(time.Minute); s.state.Snapshot().Len(cluster.KindTask) != 2 {
		t.Errorf("want the old task and one replacement:\n%s", s.table())
	}
}
