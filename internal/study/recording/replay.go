package recording

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file checks that a recording of a leader is reproducible. A recording is a series of frames, each with the state
// changes and decisions of one step. A full frame lists all objects, so a replay can begin there.

// Replay gives this program's orchestrator and autoscaler what a leader saw, and compares the decisions.
// The zero value is ready.
type Replay struct {
	// Passes and Decisions count what was compared and found equal.
	Passes, Decisions int

	planner *orchestrator.Planner // nil unless the frames are replayable
}

// Check takes the next frame. It returns an error if the orchestrator decides otherwise than the leader did, and then
// compares nothing until the next full frame.
func (r *Replay) Check(f simulate.Frame) (err error) {
	defer func() {
		// The orchestrator relies on the checks of the API, which the objects of an edited file have not passed.
		if p := recover(); p != nil {
			err = fmt.Errorf("the orchestrator crashed: %v; unless the recording was edited or damaged, "+
				"this is a bug in miniswarm, please report it", p)
		}
		if err != nil {
			r.planner, err = nil, fmt.Errorf("the replay failed at the step of %s: %w",
				f.Time.Format(time.RFC3339Nano), err)
		}
	}()
	if f.Full {
		if r.planner = nil; f.Replayable {
			r.planner = orchestrator.New(orchestrator.Options{})
			r.planner.Resume(f.Snapshot, f.Failures)
		}
	}
	if r.planner == nil {
		return nil
	}
	for _, step := range f.Autoscaling {
		was := step.Decision
		if is, _ := autoscale.Decide(step.Input); is.Replicas != was.Replicas || is.Code != was.Code {
			return fmt.Errorf(differs+"  recorded: autoscaling %.600s (service: %s)\n  replayed: autoscaling %.600s",
				was, step.ServiceID, is)
		}
		r.Decisions++
	}
	if f.Pass != nil {
		plan := r.planner.Next(f.Before, f.Pass.Time, &recordedIDs{f.Pass.IDs, cluster.SeededIDs(0)})
		if err := compare(f.Before, f.Decisions, maskReasons(plan.Decisions)); err != nil {
			return err
		}
		r.Decisions += len(f.Decisions)
		r.Passes++
	}
	for _, ev := range f.Changes {
		r.planner.Observe(ev)
	}
	return nil
}

const differs = "this miniswarm decides differently than the recorded leader; replay the unedited recording " +
	"with the version that the leader ran. The first decision that differs:\n"

// differenceError shows the first decision of both lists in words, with its placement if that differs.
func differenceError(recorded, replayed []orchestrator.Decision, placement bool) error {
	was, is := decisionWords(recorded, placement), decisionWords(replayed, placement)
	return fmt.Errorf(differs+"  recorded: %.600s\n  replayed: %.600s", was, is)
}

func decisionWords(all []orchestrator.Decision, placement bool) string {
	if len(all) == 0 {
		return "nothing"
	}
	d := all[0]
	words := fmt.Sprintf("%s: %s (service: %s; tasks: %s)", d.Kind, d.Reason, cmp.Or(d.ServiceID, "none"),
		cmp.Or(strings.Join(d.Tasks, ", "), "none"))
	if placement && d.Placement != nil {
		text, _ := json.Marshal(d.Placement) // it has only strings, numbers and times
		words += " " + string(text)
	}
	return words
}

// recordedIDs returns the ids that the leader has drawn, and then others.
type recordedIDs struct {
	ids  []string
	more cluster.IDs
}

func (r *recordedIDs) Next() (id string) {
	if len(r.ids) == 0 {
		return r.more.Next()
	}
	id, r.ids = r.ids[0], r.ids[1:]
	return id
}
