package recording

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/orchestrator"
)

func createService(t *testing.T, w *simulate.World, name, spec string) {
	s := &cluster.Service{}
	s.ID, s.Spec.Name = name, name
	if err := errors.Join(json.Unmarshal([]byte(spec), &s.Spec), w.Commit(cluster.CreateOf(s))); err != nil {
		t.Fatal(err)
	}
}

// rewordedPass returns the recording of a leader that has other words for all reasons and errors. In its pass, tasks
// are placed, new tasks wait, and older tasks go on waiting.
func rewordedPass(t *testing.T) (start, pass simulate.Frame) {
	const tooLarge = `"TaskTemplate": {"ContainerSpec": {}, "Resources": {"Reservations": {"NanoCPUs": 1000000000000}}}`
	w := simulate.New(simulate.Options{})
	if err := w.Join(make([]simulate.Machine, 2)...); err != nil {
		t.Fatal(err)
	}
	createService(t, w, "old", `{"Mode": {"Global": {}}, `+tooLarge+`}`)
	for range w.Until(w.Now().Add(time.Minute)) {
	}
	createService(t, w, "big", `{"Mode": {"Replicated": {"Replicas": 2}}, `+tooLarge+`}`)
	createService(t, w, "web", `{"Mode": {"Replicated": {"Replicas": 2}}, "TaskTemplate": {"ContainerSpec": {}}}`)
	leader := orchestrator.New(orchestrator.Options{})
	leader.Resume(w.Snapshot(), nil)
	pass.Pass = &simulate.Pass{Time: w.Now()}
	pass.Decisions = leader.Next(w.Snapshot(), w.Now(), cluster.SeededIDs(0)).Decisions
	waiting := slices.Collect(w.Snapshot().TasksOfService("old"))
	for _, task := range waiting {
		status := task.Status
		status.Err = "other words"
		if err := w.Commit(cluster.PatchTask(task.ID, cluster.TaskPatch{Status: &status})); err != nil {
			t.Fatal(err)
		}
	}
	if len(waiting) == 0 {
		t.Fatal("no task waits")
	}
	pass.Before = w.Snapshot()
	for i := range pass.Decisions {
		d := &pass.Decisions[i]
		if d.Reason = "other words"; d.Placement != nil {
			d.Placement.Explanation, d.Placement.Index = "other words", pass.Before.Index()
		}
	}
	return simulate.Frame{Full: true, Replayable: true, Snapshot: pass.Before}, pass
}

func TestReplayComparesDecisionsButNotTheirWording(t *testing.T) {
	for name, edit := range map[string]func(place *orchestrator.Decision){
		"":        func(*orchestrator.Decision) {},
		"kind":    func(d *orchestrator.Decision) { d.Kind = orchestrator.Wait },
		"service": func(d *orchestrator.Decision) { d.ServiceID = "big" },
		"tasks":   func(d *orchestrator.Decision) { d.Tasks = d.Tasks[:1] },
		"node":    func(d *orchestrator.Decision) { d.Placement.Winners[0].NodeID = "other" },
	} {
		start, pass := rewordedPass(t)
		isPlace := func(d orchestrator.Decision) bool { return d.Kind == orchestrator.Place }
		edit(&pass.Decisions[slices.IndexFunc(pass.Decisions, isPlace)])
		var r Replay
		if err := errors.Join(r.Check(start), r.Check(pass)); (err == nil) != (name == "") {
			t.Errorf("changed %q: %v", name, err)
		} else if err == nil && r.Decisions != len(pass.Decisions) {
			t.Errorf("%d of %d decisions were compared", r.Decisions, len(pass.Decisions))
		}
	}
}

func TestCompareTellsOutcomesApartButNotGroups(t *testing.T) {
	type pass = []orchestrator.Decision
	update := func(reason string, tasks ...string) orchestrator.Decision {
		return orchestrator.Decision{Kind: orchestrator.Update, ServiceID: "web", Tasks: tasks, Reason: reason}
	}
	snap := simulate.New(simulate.Options{}).Snapshot()
	for _, c := range []struct {
		was, is pass
		same    bool
	}{
		{pass{update("one reason", "a", "b")}, pass{update("this", "a"), update("that", "b")}, true},
		{pass{update("update paused: this")}, pass{update("update paused: that")}, true},
		{pass{update("update paused: this")}, pass{update("update completed")}, false},
		{pass{update("update paused", "a")}, pass{update("update rolled back", "a")}, false},
		{pass{update("this")}, nil, false},
		{nil, pass{update("this")}, false},
	} {
		if err := compare(snap, c.was, c.is); (err == nil) != c.same {
			t.Errorf("%v and %v: %v", c.was, c.is, err)
		}
	}
}
