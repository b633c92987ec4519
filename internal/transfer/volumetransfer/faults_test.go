package volumetransfer

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

type fault struct {
	name    string
	moments []moment
	// inject runs with the world's lock.
	inject func(*world) error
}

var errDeposed = errors.New("the leader has died")

var faults = []fault{
	{"source dies", []moment{entered, performed}, func(w *world) error { w.kill("a"); return nil }},
	{"target dies", []moment{entered, performed}, func(w *world) error { w.kill("b"); return nil }},
	{"leader dies before its commit", []moment{entered, performed, leaving}, deposeLeader},
	{"leader dies after its commit", []moment{left}, deposeLeader},
	{"target's disk is full", []moment{entered}, func(w *world) error { w.machines["b"].full = true; return nil }},
	{"`--cancel`", []moment{entered, performed}, func(w *world) error {
		w.mu.Unlock()
		defer w.mu.Lock()
		_, _ = w.leader().Cancel(w.t.Context(), "data") // it is refused after the switch
		return nil
	}},
}

func deposeLeader(w *world) error {
	w.depose()
	return errDeposed
}

// switched stands for the time after the last commit.
const switched cluster.TransferStep = ""

// TestMoveWithEveryFaultAtEveryStep moves two volumes that are tied together. The world checks all the time that one
// copy counts as current, and that each replica finds what the last one has written.
func TestMoveWithEveryFaultAtEveryStep(t *testing.T) {
	table := "| step |"
	for _, f := range faults {
		table += " " + f.name + " |"
	}
	table += "\n|" + strings.Repeat(" --- |", len(faults)+1) + "\n"
	for _, step := range []cluster.TransferStep{
		cluster.StepCopy, cluster.StepWait, cluster.StepStop, cluster.StepFinish, cluster.StepActivate, switched,
	} {
		label := string(step)
		if step == switched {
			label = "after the switch"
		}
		table += "| " + label + " |"
		for _, f := range faults {
			var outcomes []string
			for _, at := range f.moments {
				if step == switched && at != f.moments[0] ||
					at == performed && (step == cluster.StepWait || step == cluster.StepStop) {
					continue
				} else if step == switched {
					at = entered
				}
				t.Run(fmt.Sprintf("%s/%s/%d", label, f.name, at), func(t *testing.T) {
					inWorld(t, []string{"data", "wal"}, func(w *world) {
						outcomes = append(outcomes, moveWithFault(w, step, at, f))
					})
				})
			}
			table += " " + strings.Join(slices.Compact(outcomes), " or ") + " |"
		}
		table += "\n"
	}
	t.Log("\n" + table)
	manual, err := os.ReadFile("../../../docs/reference/volumes.md")
	if err != nil || !strings.Contains(string(manual), table) {
		t.Errorf("docs/reference/volumes.md does not have this table (%v)", err)
	}
}

// moveWithFault returns where the service runs afterwards.
func moveWithFault(w *world, step cluster.TransferStep, at moment, f fault) (outcome string) {
	hit := false
	w.do(func() {
		w.at = func(s cluster.TransferStep, m moment) error {
			if hit || s != step || m != at {
				return nil
			}
			hit = true
			return f.inject(w)
		}
	})
	response, err := w.move(request{Node: "b"})
	if errors.Is(err, errDeposed) {
		response, err = w.move(request{Node: "b"})
	}
	node, outcome := "b", "target"
	if w.finish(response, err).Error != "" {
		node, outcome = "a", "source"
	}
	alive := false
	w.do(func() {
		if alive = w.machines[node].died.IsZero(); !hit {
			w.t.Error("the fault was not injected")
		}
	})
	if alive {
		w.expectOn("db", node)
	} else if outcome += ", when it is back"; w.runsOn("db") != "" {
		w.t.Errorf("db runs on %s, away from its data", w.runsOn("db"))
	}
	time.Sleep(10 * time.Second)
	w.do(w.revive)
	w.expectOn("db", node)
	w.await("the cleaning", time.Minute, func() bool {
		return len(w.Snapshot().Volume("data").Leftovers)+len(w.Snapshot().Volume("wal").Leftovers) == 0
	})
	w.do(func() {
		target := w.machines["b"]
		if len(target.staged) > 0 || node == "a" && len(target.volumes) > 0 {
			w.t.Errorf("the target still has %v and %v", target.staged, target.volumes)
		}
	})
	w.succeed(w.move(request{Node: "b"}))
	w.expectOn("db", "b")
	time.Sleep(time.Second) // the replica checks its data
	return outcome
}

// The source is dead, so the standby copy is all there is. No fault may lose it.
func TestRestoreWithFaultsKeepsTheOnlyCopy(t *testing.T) {
	for _, f := range faults[1:] {
		for _, at := range f.moments {
			t.Run(fmt.Sprintf("%s/%d", f.name, at), func(t *testing.T) {
				inWorld(t, []string{"data"}, func(w *world) {
					w.succeed(w.copy(request{Node: "b"}))
					var copied int
					w.do(func() {
						copied, w.mayLose = w.machines["b"].standbys["data"].data, true
						w.kill("a")
						hit := false
						w.at = func(s cluster.TransferStep, m moment) error {
							if hit || s != cluster.StepActivate || m != at {
								return nil
							}
							hit = true
							return f.inject(w)
						}
					})
					time.Sleep(5 * time.Second)
					w.finish(w.move(request{Node: "b", FromCopy: true}))
					w.do(func() { w.machines["b"].died, w.machines["b"].full = time.Time{}, false })
					time.Sleep(tick * 2)
					w.succeed(w.move(request{Node: "b", FromCopy: true}))
					w.expectOn("db", "b")
					w.do(func() {
						if got := w.machines["b"].volumes["data"]; got < copied {
							t.Errorf("the volume has %d; the copy had %d", got, copied)
						}
					})
				})
			})
		}
	}
}

func TestHoldEndsIfAReplicaDoesNotStop(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.do(func() { w.deaf = true })
		response, err := w.move(request{Node: "b"})
		w.await("the end of the hold", time.Minute, func() bool { return w.Snapshot().Volume("data").Transfer == nil })
		w.do(func() { w.deaf = false })
		if end := w.finish(response, err); !strings.Contains(end.Error, "did not stop within 40s") {
			t.Errorf("the move ended as %+v", end)
		}
		w.expectOn("db", "a")
	})
}
