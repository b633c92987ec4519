// Package leaderwork gives the leaders of a [simulate.World] the work that real ones do beside the planner: they start
// jobs on their schedule, rebalance automatically, and move and copy volumes. The production code decides all of it.
package leaderwork

import (
	"fmt"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/transfer/volumetransfer"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// Add gives the leaders of a world their work, and returns the world.
func Add(w *simulate.World) *simulate.World {
	w.SetDuty(&leader{})
	return w
}

// leader is what a leader remembers for this work.
type leader struct {
	jobs       jobs.Starter
	rebalancer orchestrator.AutoRebalancer
}

func (l *leader) Clone() simulate.Duty { return &leader{l.jobs.Clone(), l.rebalancer} }

func (l *leader) Reset() { *l = leader{} }

// Look implements [simulate.Duty]. A schedule never ends, so waiting for it does not count as busy.
func (l *leader) Look(w *simulate.World) (again time.Time, busy bool, err error) {
	snap, now := w.Snapshot(), w.Now()
	changes, again, busy := Volumes(w).Look()
	tellTransfers(w, changes)

	started, skipped := l.jobs.Due(snap, now)
	for _, job := range started {
		w.Notef("%s: scheduled run %d starts", job.Spec.Name, job.JobStatus.JobIteration.Index)
		changes = append(changes, cluster.UpdateOf(job))
	}
	for _, job := range skipped {
		w.Notef("%s: scheduled run skipped, because the previous run is still active", job.Spec.Name)
	}

	var moves []orchestrator.Move
	var rebalance time.Time
	if w.Scorer() == nil { // a rebalance spreads tasks, whatever their scores are
		moves, rebalance = l.rebalancer.Due(snap, now), l.rebalancer.Next(snap)
	}
	if len(moves) > 0 {
		w.Notef("an automatic rebalance moves %s", humanize.Count(len(moves), "replica"))
	}
	for _, move := range moves {
		changes = append(changes, move.Change())
	}

	for _, at := range []time.Time{l.jobs.Next(now), rebalance} {
		if !at.IsZero() && (again.IsZero() || at.Before(again)) {
			again = at
		}
	}
	if err := w.Commit(changes...); err != nil {
		return time.Time{}, false, fmt.Errorf("cannot store the simulated leader's changes: %w; "+
			"this is a bug in miniswarm, please report it", err)
	}
	return again, busy || !rebalance.IsZero(), nil
}

// Volumes returns the world's present, for decisions about its volumes.
func Volumes(w *simulate.World) volumetransfer.Simulated {
	return volumetransfer.Simulated{Snapshot: w.Snapshot(), Now: w.Now(), IDs: lazyIDs{w}, Silent: w.Silent()}
}

// lazyIDs leaves the world's seed alone until an id is needed, so that a look without effect changes no later id.
type lazyIDs struct{ world *simulate.World }

func (l lazyIDs) Next() string { return l.world.IDs().Next() }

// Begin commits the changes of a request about volumes.
func Begin(w *simulate.World, changes []cluster.Change) error {
	tellTransfers(w, changes)
	return w.Commit(changes...)
}

// tellTransfers notes the moves that the changes begin, and the moves and copies that they end.
func tellTransfers(w *simulate.World, changes []cluster.Change) {
	snap := w.Snapshot()
	for _, c := range changes {
		v, ok := c.Object.(*cluster.Volume)
		if !ok {
			continue
		}
		switch old := snap.Volume(v.Name); {
		case v.Transfer != nil && (old == nil || old.Transfer == nil || old.Transfer.ID != v.Transfer.ID):
			if text := beginning(snap, v, w.Now()); text != "" {
				w.Notef("volume %s: %s", v.Name, text)
			}
		case v.Transfer == nil && old != nil && old.Transfer != nil:
			w.Notef("volume %s: %s", v.Name, ending(snap, v.Ended[len(v.Ended)-1]))
		}
	}
}

func beginning(snap *cluster.Snapshot, v *cluster.Volume, now time.Time) string {
	from, to := simulate.NodeName(snap, v.Transfer.From), simulate.NodeName(snap, v.Transfer.To)
	switch v.Transfer.Kind {
	case cluster.TransferMove:
		return fmt.Sprintf("a move from %s to %s begins", from, to)
	case cluster.TransferRestore:
		age := ""
		for _, c := range v.Copies {
			if c.Node == v.Transfer.To {
				age = fmt.Sprintf(", which is %s old", now.Sub(c.Taken).Round(time.Second))
			}
		}
		return fmt.Sprintf("fails over to the copy on %s%s; later writes on %s are abandoned", to, age, from)
	}
	return ""
}

func ending(snap *cluster.Snapshot, t cluster.VolumeTransfer) string {
	from, to := simulate.NodeName(snap, t.From), simulate.NodeName(snap, t.To)
	switch {
	case t.Error != "":
		return fmt.Sprintf("the %s to %s has failed: %s", t.Kind, to, t.Error)
	case t.Kind == cluster.TransferCopy:
		return "a standby copy is taken on " + to
	}
	return fmt.Sprintf("is on %s now; the data on %s is outdated", to, from)
}
