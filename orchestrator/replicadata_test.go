package orchestrator

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// simWithReplicaVolumes returns a cluster in which db has data on n2, although the scheduler prefers n1. Unless
// stays is set, db is autoscaled, and so does not wait for its node.
func simWithReplicaVolumes(t *testing.T, stack, stays string) (s *sim, holder string) {
	s = newSim(t)
	s.runScript("node add n2\n\nservice other replicas=2\n\nservice db\n\nrun 1m\n\nnode add n1\n")
	s.commit(cluster.CreateOf(&cluster.Release{ID: "r", Stack: "deployed"}))
	s.setService("db", func(c *cluster.Service) {
		c.Spec.Labels, c.Spec.Mode.Replicated = dataLabels(stack, stays), &swarm.ReplicatedService{Replicas: new(uint64(1))}
	})
	for task := range s.state.Snapshot().TasksOfService("db") {
		c := *task
		c.Labels, holder = replicadata.WithPaths(nil, []string{"/data"}, []string{"/data"}), c.ID
		s.commit(cluster.UpdateOf(&c))
	}
	return s, holder
}

func dataLabels(stack, stays string) map[string]string {
	labels := map[string]string{cluster.LabelStack: stack, cluster.LabelStayWithVolumes: stays}
	if stays == "" {
		labels[cluster.LabelAutoscale] = "max=4,cpu=1"
	}
	return labels
}

func TestAReplicaPrefersItsReplicaVolumes(t *testing.T) {
	for _, tc := range []struct{ stack, stays, script, want string }{
		{"deployed", "", "fail db.1", "n2"},
		{"deployed", "false", "fail db.1", "n1"},
		{"dockers", "", "fail db.1", "n1"},
		{"deployed", "", "service db image=app:2", "n2"},
		{"deployed", "", "history 0;miss app:1;fail db.1;run 5m;heal app:1", "n2"},
		{"deployed", "", "miss app:2;service db image=app:2;run 1m;service db image=app:3", "n2"},
		{"deployed", "", "rebalance", "n2"},
		{"deployed", "false", "rebalance", "n1"},
		{"deployed", "", "node drain n2", "n1"},
		{"deployed", "", "node down n2", "n1"},
		{"deployed", "true", "node drain n2", ""},
		{"deployed", "true", "node down n2;run 48h;node up n2", "n2"},
		{"deployed", "true", "node pause n2;fail db.1", "n2"},
		{"deployed", "true", "history 0;service db replicas=0;run 1m;service db replicas=1", "n2"},
	} {
		s, _ := simWithReplicaVolumes(t, tc.stack, tc.stays)
		if tc.script == "rebalance" {
			snap := s.state.Snapshot()
			for _, m := range Rebalance(snap, s.now, []*cluster.Service{snap.Service("db")}).Moves {
				s.commit(m.Change())
			}
		} else {
			s.runScript(strings.ReplaceAll(tc.script, ";", "\n\n"))
		}
		if s.run(replicaDataGrace / 2); s.runsOn("db") != tc.want {
			t.Errorf("%+v:\n%s", tc, s.table("db"))
		}
	}
}

// A worker of 0.7 reports no writes, and gets no new tasks until it is upgraded.
func TestASingleReplicaWaitsForAWorkerThatReportsNoWrites(t *testing.T) {
	for script, before := range map[string]string{"fail db.1": "", "service db image=app:2": "n2"} {
		s, holder := simWithReplicaVolumes(t, "deployed", "true")
		task := *s.state.Snapshot().Task(holder)
		task.Labels = replicadata.WithPaths(nil, []string{"/data"}, nil)
		s.commit(cluster.UpdateOf(&task))
		setLevel := func(level cluster.FeatureLevel) {
			n := *s.state.Snapshot().Node("n2")
			n.Description.Engine.EngineVersion = "28.5"
			n.Description = cluster.WithFeatureLevel(n.Description, level)
			s.commit(cluster.UpdateOf(&n))
		}
		if isWorthWaitingFor(s.state.Snapshot(), &task) {
			t.Error("a volume that is known to be unwritten counts as data")
		}
		if setLevel(6); !isWorthWaitingFor(s.state.Snapshot(), &task) {
			t.Error("a volume whose writes are unknown counts as empty")
		}
		s.runScript(script)
		if s.run(time.Hour); s.runsOn("db") != before {
			t.Errorf("%s, before the upgrade:\n%s", script, s.table("db"))
		}
		setLevel(cluster.CurrentFeatureLevel)
		if s.run(time.Minute); s.runsOn("db") != "n2" || s.state.Snapshot().Task(holder).Running() {
			t.Errorf("%s, after the upgrade:\n%s", script, s.table("db"))
		}
	}
}

// The replica in slot 2 is the only one, so scaling up fills the lower slot 1.
func TestScalingUpAndDownKeepsTheReplicaThatWasSingle(t *testing.T) {
	const leaveSlot1 = "service db replicas=2;run 1m;crash db;fail db.1;" +
		"service db replicas=1;heal db;run 1m;report;run 1s;"
	for script, want := range map[string]int{
		"replicas=2":                                     2,
		"replicas=4;run 1m;replicas=2":                   2,
		"replicas=0;run 1m":                              2,
		"replicas=0;run 1m;replicas=2":                   2,
		"replicas=2;run 1m;history 0;fail db.2;run 1m":   2,
		"node down n1;run 5m;report;run 1s;replicas=2":   2,
		"image=app:2;run 1m;replicas=2":                  2,
		"replicas=2;run 1m;crash db;fail db.2;run 100ms": 1,
	} {
		s, _ := simWithReplicaVolumes(t, "deployed", "")
		script := strings.NewReplacer("replicas=", "service db replicas=", "image=", "service db image=").Replace(script)
		for line := range strings.SplitSeq(leaveSlot1+script+";run 1s;report;service db replicas=1;run 1s", ";") {
			if line != "report" {
				s.runScript(line)
				continue
			}
			for task := range s.state.Snapshot().TasksOfService("db") {
				if task.Running() {
					s.reportWritten(task.ID, []string{"/data"})
				}
			}
		}
		snap := s.state.Snapshot()
		if got := volumeplace.SingleSlot(snap, snap.Service("db")); got != want {
			t.Errorf("after %q, slot %d remains, want %d:\n%s", script, got, want, s.table("db"))
		}
	}
}

func TestOnlyTheSingleReplicaKeepsItsDataWhenScaledAway(t *testing.T) {
	for replicas, wantStale := range map[string]bool{"1": false, "2": true} {
		s, holder := simWithReplicaVolumes(t, "deployed", "")
		s.runScript("service db replicas=" + replicas + "\n\nrun 1m\n\nhang db\n\nservice db replicas=0\n\nrun 1s")
		if stale := replicadata.Stale(s.state.Snapshot().Task(holder)); stale != wantStale {
			t.Errorf("from %s replicas to 0: stale is %t, want %t", replicas, stale, wantStale)
		}
	}
}

// reportWritten sets the paths to which a task with a volume at /data has written.
func (s *sim) reportWritten(taskID string, written []string) {
	task := *s.state.Snapshot().Task(taskID)
	task.Labels = replicadata.WithPaths(task.Labels, []string{"/data"}, written)
	s.commit(cluster.UpdateOf(&task))
}

func TestADrainWaitsForWhatAReplicaWritesWhenItStops(t *testing.T) {
	for _, tc := range []struct {
		name, before, then, want string
		written                  []string
	}{
		{name: "saves", written: []string{"/data"}, then: "heal db", want: ""},
		{name: "saves and returns", written: []string{"/data"}, then: "heal db;run 1m;node active n2", want: "n2"},
		{name: "saves after two updates", before: "service db image=app:2;run 1s;service db image=app:3;run 1s",
			written: []string{"/data"}, then: "heal db", want: ""},
		{name: "saves nothing", then: "heal db", want: "n1"},
		{name: "node fails", then: "node down n2", want: "n1"},
		{name: "never stops", then: "run 10m", want: "n1"},
	} {
		for _, inGroup := range []bool{false, true} {
			s, holder := simWithReplicaVolumes(t, "deployed", "true")
			s.reportWritten(holder, nil)
			if inGroup {
				s.groupWithDB("true")
			}
			s.runScript("hang db")
			s.runScript(strings.ReplaceAll(tc.before, ";", "\n\n"))
			s.runScript("node drain n2\n\nrun 5s")
			for task := range s.state.Snapshot().Tasks() {
				shouldWait := task.Wanted() && (inGroup || task.ServiceID == "db")
				if shouldWait && statuscode.CauseOf(task) != cluster.CauseVolumeMoving { // with which the mesh holds clients
					t.Errorf("%s, in a group %t: a task does not wait for the data: %s", tc.name, inGroup, s.describe(task))
				}
			}
			s.reportWritten(holder, tc.written)
			s.runScript(strings.ReplaceAll(tc.then, ";", "\n\n"))
			s.run(time.Second)
			isSeparated := inGroup && s.runsOn("other") != strings.TrimSpace(tc.want+" "+tc.want)
			if s.runsOn("db") != tc.want || isSeparated {
				t.Errorf("%s, in a group %t: want db on %q:\n%s%s", tc.name, inGroup, tc.want, s.table("db"), s.table("other"))
			}
		}
	}
}

// groupWithDB puts the services of simWithReplicaVolumes into one placement group.
func (s *sim) groupWithDB(stays string) {
	for _, name := range []string{"db", "other"} {
		s.setService(name, func(c *cluster.Service) {
			c.Spec.Labels = dataLabels("deployed", stays)
			c.Spec.Labels[cluster.LabelPlacementGroup] = `{"Name":"db"}`
		})
	}
}

func TestAReplicaFollowsItsGroup(t *testing.T) {
	s, _ := simWithReplicaVolumes(t, "deployed", "")
	s.groupWithDB("")
	s.runScript("service other image=app:2\n\nrun 1m") // tasks that are older than their group stay
	for task := range s.state.Snapshot().TasksOfSlot("other", 2) {
		if task.Running() {
			apart := *task
			apart.NodeID = "n1"
			s.commit(cluster.UpdateOf(&apart))
		}
	}
	s.run(time.Minute)
	if node := s.runsOn("db"); node == "" || s.runsOn("other") != node+" "+node {
		t.Errorf("the group is split:\n%s%s", s.table("db"), s.table("other"))
	}
}

// Redis first writes when the move stops it, and by then its successor has started empty.
func TestAReplicaWithAnUnwrittenVolumeIsNotRebalanced(t *testing.T) {
	s, holder := simWithReplicaVolumes(t, "deployed", "")
	s.reportWritten(holder, nil)

	snap := s.state.Snapshot()
	if moves := Rebalance(snap, s.now, []*cluster.Service{snap.Service("db")}).Moves; len(moves) != 0 {
		t.Errorf("%d replicas move, want none", len(moves))
	}
}

func TestAReplicaWaitsBrieflyForTheEngineWithItsReplicaVolumes(t *testing.T) {
	for away, want := range map[time.Duration]string{replicaDataGrace / 2: "n2", 2 * replicaDataGrace: "n1"} {
		s, holder := simWithReplicaVolumes(t, "deployed", "")
		s.setEngine("n2", true)
		s.runScript("fail db.1")
		s.run(away)
		s.setEngine("n2", false)
		s.run(time.Second)
		if stale := replicadata.Stale(s.state.Snapshot().Task(holder)); s.runsOn("db") != want || stale != (want == "n1") {
			t.Errorf("after %s, stale is %t:\n%s", away, stale, s.table("db"))
		}
	}
}

func TestAReplicaWaitsForARebootOfTheNodeWithItsReplicaVolumes(t *testing.T) {
	for _, tc := range []struct {
		name, stays, meanwhile, want string
		away                         time.Duration
	}{
		{name: "reboot", stays: "", away: rebootGrace - time.Second, want: "n2"},
		{name: "no return", stays: "", away: rebootGrace + time.Second, want: "n1"},
		{name: "drain", stays: "", meanwhile: "node drain n2", away: time.Second, want: "n1"},
		{name: "release", stays: "", meanwhile: "service db image=app:2", away: time.Minute, want: "n2"},
		{name: "pinned", stays: "true", away: 2 * rebootGrace, want: "n2"},
		{name: "opt-out", stays: "false", away: time.Second, want: "n1"},
	} {
		s, _ := simWithReplicaVolumes(t, "deployed", tc.stays)
		s.beginReboot("n2")
		s.runScript(tc.meanwhile)
		if s.run(tc.away); s.runsOn("other") != "n1 n1" {
			t.Errorf("%s: a service without data waits:\n%s", tc.name, s.table("other"))
		}
		s.runScript("node up n2")
		if s.run(time.Minute); s.runsOn("db") != tc.want {
			t.Errorf("%s: want db on %s:\n%s", tc.name, tc.want, s.table("db"))
		}
	}
}

// Redis first writes when the shutdown of its machine stops it, and the daemon may have stopped before.
func TestASingleReplicaWaitsForARebootBeforeItHasWritten(t *testing.T) {
	for away, want := range map[time.Duration]string{rebootGrace - time.Second: "n2", rebootGrace + time.Second: "n1"} {
		s, holder := simWithReplicaVolumes(t, "deployed", "true")
		s.reportWritten(holder, nil)
		s.beginReboot("n2")
		s.run(away)
		s.runScript("node up n2")
		if s.run(time.Minute); s.runsOn("db") != want {
			t.Errorf("after %s, want db on %s:\n%s", away, want, s.table("db"))
		}
	}
}

func (s *sim) beginReboot(node string) {
	s.commit(cluster.PatchNode(node, cluster.NodePatch{
		Status:      &swarm.NodeStatus{State: swarm.NodeStateDown},
		Description: new(cluster.WithRestarting(s.state.Snapshot().Node(node).Description, true)),
	}))
	s.down[node] = true
	s.settle()
}

func TestAGroupWaitsForARebootOfTheNodeWithAMembersReplicaVolumes(t *testing.T) {
	for away, want := range map[time.Duration]string{rebootGrace - time.Second: "n2", rebootGrace + time.Second: "n1"} {
		s, _ := simWithReplicaVolumes(t, "deployed", "")
		s.groupWithDB("")
		s.beginReboot("n2")
		s.run(away)
		s.runScript("node up n2")
		if s.run(time.Minute); s.runsOn("db") != want || s.runsOn("other") != want+" "+want {
			t.Errorf("after %s, want the group on %s:\n%s%s", away, want, s.table("db"), s.table("other"))
		}
	}
}
