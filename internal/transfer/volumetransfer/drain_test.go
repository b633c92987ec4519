package volumetransfer

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

func TestDrainMovesTheRest(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		ctx := w.t.Context()
		w.do(func() {
			w.machines["a"].volumes["dir"], w.written["dir"] = 1, 1
			w.machines["b"].directory.CannotArrive = "it has other files"
			w.machines["c"].directory.FileSystem = 1
		})
		time.Sleep(time.Second)
		w.create("sync", []string{"dir"}, func(s *cluster.Service) {
			s.Spec.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions = &mount.VolumeOptions{
				Labels:       map[string]string{cluster.LabelCreateFolder: "true"},
				DriverConfig: &mount.Driver{Options: map[string]string{"device": "/srv/app"}},
			}
		})
		w.expectOn("sync", "a")
		_, preview := w.leader().PreviewAll(ctx, w.Snapshot(), "a")
		w.succeed(w.leader().MoveAll(ctx, "a", false))
		if w.runsOn("db") == "a" || w.runsOn("sync") != "a" {
			t.Errorf("db runs on %s, sync on %s", w.runsOn("db"), w.runsOn("sync"))
		}
		for _, want := range []string{"directory /srv/app of sync", "it has other files", "c has too little space"} {
			w.expectRefusal(want)(api.TransferPlans{}, preview)
			w.expectRefusal(want)(w.leader().MoveAll(ctx, "a", false))
		}
		w.do(func() { w.machines["c"].free, w.machines["c"].directoryFree = 0, volumeSize })
		source := volumecopy.HostMount{Source: "/srv/app", NonRecursive: true}
		hidden := []volumecopy.UncopiedMount{{HostMount: source, Why: "a disk"}}
		w.do(func() { w.machines["a"].directory.Uncopied = hidden })
		w.expectRefusal("in service sync: a disk")(w.leader().MoveAll(ctx, "a", false))
		w.do(func() { w.machines["a"].directory.Uncopied = nil })
		w.succeed(w.leader().MoveAll(ctx, "a", false))
		w.expectOn("sync", "c")
	})
}

func TestDrainNamesPinnedGroups(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.createGroup("/srv")
		for _, want := range []string{"can run only on b", "of proxy, x, y: the placement group stays"} {
			w.expectRefusal(want)(w.leader().MoveAll(w.t.Context(), "b", false))
		}
	})
}

func TestANodeThatIsBeingDrainedIsNoTarget(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		ctx := w.t.Context()
		w.create("job", []string{"data"}, asJob) // the move waits for it
		w.expectOn("job", "a")
		first, err := w.leader().MoveAll(ctx, "a", false)
		if err != nil {
			t.Fatal(err)
		}
		second := first.Plans[0].To
		w.succeed(w.leader().MoveAll(ctx, second, false))
		if end := w.finish(first, nil); !end.ToDrained {
			t.Errorf("the move to %s ended as %+v", second, end)
		}
		w.do(func() { w.must(cluster.RemoveOf(w.state.Snapshot().ServiceNamed("job"))) })
		plans, err := w.leader().MoveAll(ctx, "a", false)
		for range 3 { // the command follows its move for longer than one lease
			time.Sleep(drainLease / 2)
			if end := w.succeed(plans, err); end.To == second {
				t.Fatalf("the data went to %s", second)
			}
		}
		back := request{Node: "a", DryRun: true}
		w.expectRefusal("a is being drained")(w.move(back))

		time.Sleep(drainLease) // the command was killed
		if _, err := w.move(back); err != nil {
			t.Error(err)
		}
		w.succeed(w.leader().MoveAll(ctx, "a", false))
		w.expectRefusal("a is being drained")(w.move(back))
		w.editNode("a", func(*cluster.Node) {}) // it is drained, and activated at once
		w.succeed(w.move(request{Node: "a"}))
	})
}

func TestDrainsThatStartTogetherSeeEachOther(t *testing.T) {
	for other, want := range map[string]string{"b": "c", "c": "b"} {
		inWorld(t, []string{"data"}, func(w *world) {
			time.AfterFunc(100*time.Millisecond, func() { _, _ = w.leader().MoveAll(w.t.Context(), other, false) })
			w.succeed(w.leader().MoveAll(w.t.Context(), "a", false))
			w.expectOn("db", want)
		})
	}
}

func TestMovesHaveOneNoteAboutOutdatedVolumes(t *testing.T) {
	inWorld(t, []string{"data", "wal"}, func(w *world) {
		w.do(func() { w.machines["c"].free = 0 })
		w.editNode("a", func(n *cluster.Node) {
			n.Description = cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel)
		})
		one, err := w.leader().MoveAll(w.t.Context(), "a", false)
		if w.succeed(one, err); len(one.Notes) != 0 {
			t.Errorf("one move: %+v", one)
		}
		w.do(func() { w.machines["b"].volumes["logs"], w.written["logs"] = 1, 1 })
		time.Sleep(drainLease)
		back, err := w.move(request{Node: "a", DryRun: true})
		if notes := strings.Join(back.Notes, "\n"); err != nil || strings.Count(notes, "-before-move-") != 1 {
			t.Errorf("the way back: %+v, %v", back, err)
		}
		w.create("web", []string{"logs"}, func(*cluster.Service) {})
		w.expectOn("web", "b")
		two, err := w.leader().MoveAll(w.t.Context(), "b", false)
		if err != nil || len(two.Plans) != 2 || len(two.Notes) != 1 || !strings.Contains(two.Notes[0], "set aside") {
			t.Errorf("two moves: %+v, %v", two, err)
		}
	})
}

func TestMoveBackHasNoNotes(t *testing.T) {
	inWorld(t, []string{"data", "wal"}, func(w *world) {
		w.editNode("a", func(n *cluster.Node) {
			n.Description = cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel)
		})
		w.succeed(w.move(request{Node: "b"}))
		back, err := w.move(request{Node: "a"})
		if w.succeed(back, err); len(back.Notes) > 0 {
			t.Errorf("got %q", back.Notes)
		}
	})
}
