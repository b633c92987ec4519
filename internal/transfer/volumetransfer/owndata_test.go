package volumetransfer

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

func (w *world) lose(node string, removed bool) {
	w.do(func() { w.kill(node); w.mayLose = true })
	time.Sleep(5 * time.Second)
	if snap := w.Snapshot(); removed {
		w.do(func() { w.must(simulate.NodeRemoval(snap, snap.Node(node), time.Now())...) })
	}
	time.Sleep(10 * time.Second)
}

func (w *world) updateDB(edit func(*cluster.Service)) {
	w.do(func() {
		s := *w.state.Snapshot().Service("db")
		edit(&s)
		w.must(cluster.UpdateOf(&s))
	})
	time.Sleep(10 * time.Second)
}

func (w *world) standbyData(node string) (data int) {
	w.do(func() { data = w.machines[node].standbys["data"].data })
	return data
}

func TestRestoreGoesOnWithImportedData(t *testing.T) {
	const imported = 1_000_000
	for _, source := range []string{"down", "removed", "alive", "scaled to 0"} {
		t.Run(source, func(t *testing.T) {
			inWorld(t, []string{"data", "wal"}, func(w *world) {
				scale := func(n uint64) {
					w.updateDB(func(s *cluster.Service) { s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} })
				}
				w.succeed(w.copy(request{Node: "c", Schedule: new("* * * * *")}))
				isDead := source == "down" || source == "removed"
				if isDead {
					w.lose("a", source == "removed")
				} else if source != "alive" {
					scale(0)
				}
				load := func(volume string) {
					w.do(func() { w.mayLose, w.machines["b"].volumes[volume] = true, imported })
					time.Sleep(time.Second)
				}
				if load("data"); isDead {
					w.expectRefusal("volume move data b --from-copy")(w.move(request{Node: "b", From: "b"}))
					w.expectRefusal("b has no copy of it")(w.move(request{Node: "b", FromCopy: true}))
				} else {
					w.expectRefusal("add --force")(w.move(request{Node: "b", FromCopy: true}))
				}
				load("wal")
				w.succeed(w.move(request{Node: "b", FromCopy: true, Force: !isDead}))
				scale(1)
				w.do(func() { w.mayLose = false; w.revive() })
				time.Sleep(2 * time.Minute)
				w.expectOn("db", "b")
				w.do(func() {
					if got := w.machines["b"].volumes; got["data"] <= imported || got["wal"] <= imported {
						t.Errorf("b has %v", got)
					}
				})
				if w.standbyData("c") >= imported {
					t.Error("the schedule has overwritten the copy of the data that was given up")
				}
				if again, err := w.move(request{Node: "b", FromCopy: true}); err != nil || !again.Plans[0].Done {
					t.Errorf("a repeated request: %+v, %v", again, err)
				}
				w.expectRefusal("b is not down")(w.move(request{Node: "c", FromCopy: true}))
				w.succeed(w.copy(request{Node: "c", Force: true}))
			})
		})
	}
}

func TestTheCopyOfDataThatWasGivenUpIsKept(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.succeed(w.move(request{Node: "b"}))
		w.succeed(w.copy(request{Node: "c", Schedule: new("* * * * *")}))
		w.lose("b", true)
		last := w.standbyData("c")
		if got := w.Snapshot().VolumeNodes("data"); !slices.Equal(got, []string{"b"}) {
			t.Errorf("while the replica waits, the data is on %v", got)
		}
		w.giveUp("data", "b")
		w.expectOn("db", "a") // its outdated copy counts again
		time.Sleep(2 * time.Minute)
		if got := w.Snapshot().VolumeNodes("data"); !slices.Equal(got, []string{"a"}) {
			t.Errorf("the data is on %v", got)
		}
		if w.expectRefusal("--force to overwrite")(w.copy(request{Node: "c"})); w.standbyData("c") != last {
			t.Error("the copy of the data that was given up was overwritten")
		}
	})
}
