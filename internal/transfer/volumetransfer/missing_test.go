package volumetransfer

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// editDB changes the service db, and returns the warnings.
func (w *world) editDB(edit func(*swarm.ServiceSpec)) (warnings string) {
	w.do(func() {
		old := w.state.Snapshot().Service("db")
		s := *old
		edit(&s.Spec)
		s.SpecVersion.Index++
		warnings = strings.Join(volumeplace.Warnings(w.state.Snapshot(), old, &s), "\n")
		w.must(cluster.UpdateOf(&s))
	})
	time.Sleep(5 * time.Second)
	return warnings
}

func replicas(n uint64) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
}

func (w *world) prune(node string) {
	w.do(func() { clear(w.machines[node].volumes); w.mayLose = true })
	time.Sleep(5 * time.Second)
}

func (w *world) expectText(text, part string) {
	w.t.Helper()
	if !strings.Contains(text, part) {
		w.t.Errorf("%q lacks %q", text, part)
	}
}

func TestReplicaWaitsForAMissingVolumeThatHasACopy(t *testing.T) {
	for _, name := range []string{
		"standby scale restore", "standby redeploy restore", "outdated scale restore", "outdated redeploy restore",
		"standby scale empty", "standby redeploy empty", "outdated scale empty", "outdated redeploy empty",
	} {
		t.Run(name, func(t *testing.T) {
			volumes := []string{"data", "wal"}
			inWorld(t, volumes, func(w *world) {
				home, other := "a", "b"
				if strings.Contains(name, "standby") {
					w.succeed(w.copy(request{Node: "b", Schedule: new("* * * * *")}))
				} else {
					w.succeed(w.move(request{Node: "b"}))
					home, other = other, home
				}
				if strings.Contains(name, "scale") {
					w.editDB(replicas(0))
					w.prune(home)
				} else {
					w.do(func() { w.must(cluster.RemoveOf(w.state.Snapshot().Service("db"))) })
					time.Sleep(5 * time.Second)
					w.prune(home)
					w.create("db", volumes, nil)
				}
				w.expectText(w.editDB(replicas(1)), "db.1 will not start: its volume data was on node "+home+
					", which no longer has it")
				time.Sleep(2 * time.Minute)
				if on := w.runsOn("db"); on != "" {
					t.Fatalf("db runs on %s without its data", on)
				}
				for _, c := range w.Snapshot().Volume("data").Copies {
					w.expectText(c.Error, "volume move --from-copy")
				}
				w.expectRefusal("no longer has volume")(w.move(request{Node: home}))

				if strings.Contains(name, "empty") {
					w.expectText(w.editDB(forced), "db.1 will not start")
					w.giveUp("data", home)
					time.Sleep(time.Minute)
					w.expectOn("db", "") // it still waits for the other volume
					w.giveUp("wal", home)
					w.await("db to run", time.Minute, func() bool { return w.runsOn("db") != "" })
					return
				}
				if plans, err := w.move(request{Node: other, FromCopy: true}); err != nil {
					t.Fatal(err)
				} else if w.succeed(plans, nil); !slices.Equal(plans.Plans[0].Volumes, volumes) {
					t.Errorf("restored %v", plans.Plans[0].Volumes)
				}
				w.expectOn("db", other)
			})
		})
	}
}

func TestStartWithoutAnyCopyIsAnnounced(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		for task := range w.Snapshot().Tasks() {
			status := task.Status
			status.ContainerStatus = &swarm.ContainerStatus{ContainerID: "c"}
			w.do(func() { w.must(cluster.PatchTask(task.ID, cluster.TaskPatch{Status: &status})) })
		}
		w.editDB(replicas(0))
		w.prune("a")
		w.expectText(w.editDB(replicas(1)), "db.1 starts with an empty volume data, because node a no longer has")
		w.expectOn("db", "a")
		if text := w.editDB(replicas(1)); text != "" || w.Snapshot().Len(cluster.KindVolume) > 0 {
			t.Errorf("warnings %q, stored %v", text, w.Snapshot().Volume("data"))
		}
	})
}

func TestAReportThatSaysNothingIsNoLoss(t *testing.T) {
	var many []cluster.NodeVolume
	for i := range cluster.MaxNodeVolumes {
		many = append(many, cluster.NodeVolume{Name: strings.Repeat("v", i+1)})
	}
	for name, edit := range map[string]func(*cluster.Node, *cluster.Volume){
		"gone":           func(*cluster.Node, *cluster.Volume) {},
		"after a switch": func(_ *cluster.Node, v *cluster.Volume) { v.Reported = nil },
		"an old node":    func(n *cluster.Node, _ *cluster.Volume) { n.Description = swarm.NodeDescription{} },
		"at the limit": func(n *cluster.Node, _ *cluster.Volume) {
			n.Description = cluster.WithVolumes(n.Description, many)
		},
	} {
		n := &cluster.Node{}
		n.ID, n.Description = "b", cluster.WithFeatureLevel(swarm.NodeDescription{}, 2)
		v := &cluster.Volume{Name: "data", Outdated: []cluster.OutdatedVolume{{Node: "a", MovedTo: "b"}}}
		v.Reported = []string{"b"}
		edit(n, v)
		state := cluster.NewState()
		state.Restore(n)
		state.Restore(v)
		if snap := state.Snapshot(); snap.VolumeMissing("data", "b") != (name == "gone") || recordReports(snap) != nil {
			t.Errorf("%s: missing is %t, changes %v", name, snap.VolumeMissing("data", "b"), recordReports(snap))
		}
	}
}
