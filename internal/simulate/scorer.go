package simulate

import (
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/scheduler"
)

// A World, a simulated cluster, can place tasks with a user's script instead of a built-in strategy. This file installs
// such a Scorer, and copies what it prints to the timeline. A Frame is one step of the simulation.

// maxPrinted is how many lines of a [Scorer] a world shows.
const maxPrinted = 20

// Scorer is a custom strategy, which ranks the nodes in place of the cluster's strategy.
type Scorer interface {
	Name() string
	// Begin returns the function for one pass of the scheduler over snap. It may give print lines for the timeline.
	Begin(snap *cluster.Snapshot, print func(string)) scheduler.ScoreFunc
}

// SetScorer lets s rank the nodes for the tasks that are placed from now on. With nil, the cluster's strategy does.
func (w *World) SetScorer(s Scorer) {
	w.scorer, w.printed = s, 0
	frame := w.frame
	w.load(w.Snapshot(), w.planner.Failures())
	w.frame = frame
}

// Scorer returns what ranks the nodes, nil if the cluster's strategy does.
func (w *World) Scorer() Scorer { return w.scorer }

func (w *World) print(line string) {
	if w.printed++; w.printed <= maxPrinted {
		w.Notef("%s prints: %s", w.scorer.Name(), line)
	} else if w.printed == maxPrinted+1 {
		w.Notef("%s prints more, but only %d lines are shown", w.scorer.Name(), maxPrinted)
	}
}

// withScorer lets the accounts rank nodes as the frame's world did.
func (f *Frame) withScorer(a *scheduler.Accounts, snap *cluster.Snapshot) *scheduler.Accounts {
	if f.Scorer != nil {
		a.SetScores(scheduler.Strategy(f.Scorer.Name()), f.Scorer.Begin(snap, func(string) {}))
	}
	return a
}
