package recording

import (
	"encoding/json"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file compares the decisions that a recorded leader made in one pass of the orchestrator with those of a replay.
// It ignores the wording of messages, which may differ between versions.

// action is what a decision does to one task, without any wording. Which tasks share a decision depends on its reason,
// so decisions are compared task by task.
type action struct {
	kind                     orchestrator.Kind
	service, task, placement string
	outcome                  *statuscode.Code // of an update; nil if the reason has no known code
	decision                 int              // index in the pass
}

func (a action) equal(b action) bool {
	return a.kind == b.kind && a.service == b.service && a.task == b.task && a.placement == b.placement &&
		(a.outcome == b.outcome || a.outcome == nil || b.outcome == nil)
}

// actions returns the actions of a pass over snap, and last an empty one for the end of the decisions.
func actions(snap *cluster.Snapshot, decisions []orchestrator.Decision) (all []action) {
	for i, d := range decisions {
		a := action{kind: d.Kind, service: d.ServiceID, decision: i}
		if d.Kind == orchestrator.Update {
			a.outcome = statuscode.First(d.Reason, statuscode.Paused, statuscode.RolledBack, statuscode.Completed)
		}
		if d.Placement != nil {
			p := *d.Placement
			p.Explanation, p.Why, p.Table = "", "", nil
			text, _ := json.Marshal(p) // it has only strings, numbers and times
			a.placement = string(text)
		}
		tasks := d.Tasks
		if len(tasks) == 0 {
			tasks = []string{""}
		}
		for _, a.task = range tasks {
			if !a.onlyRewrites(snap) {
				all = append(all, a)
			}
		}
	}
	return append(all, action{decision: len(decisions)})
}

// onlyRewrites reports whether the action only replaces the text of a task that already waits, or of a job that has
// already failed. An orchestrator does that whenever it finds a wording other than its own.
func (a action) onlyRewrites(snap *cluster.Snapshot) bool {
	switch {
	case a.kind == orchestrator.Wait && a.placement == "":
		t := snap.Task(a.task)
		return t != nil && t.Status.Err != ""
	case a.kind == orchestrator.GiveUp && a.task == "":
		s := snap.Service(a.service)
		return s != nil && s.UpdateStatus != nil && s.UpdateStatus.State == swarm.UpdateStatePaused
	}
	return false
}

// compare returns an error if two passes over snap have decided differently.
func compare(snap *cluster.Snapshot, recorded, replayed []orchestrator.Decision) error {
	was, is := actions(snap, recorded), actions(snap, replayed)
	for i := range min(len(was), len(is)) {
		if a, b := was[i], is[i]; !a.equal(b) {
			return differenceError(recorded[a.decision:], replayed[b.decision:], a.placement != b.placement)
		}
	}
	return nil
}
