package volumetransfer

import (
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// This file computes the state changes that end a volume transfer. A successful move or restore (a failover to a copy)
// switches to the target, and marks the source's data as outdated so that no task uses it. A failed transfer records a
// leftover: files on the target that must be deleted. A group has the volumes of one transfer.

// keptEnds is how many ended transfers a volume remembers, for commands that ask late.
const keptEnds = 4

// end ends the volume's transfer, which lets the replicas that it kept stopped start again.
func end(v *cluster.Volume, why string, now time.Time) {
	t := *v.Transfer
	t.Hold, t.Ended, t.Error = false, now, why
	v.Transfer, v.Ended = nil, append(v.Ended[max(0, len(v.Ended)+1-keptEnds):], t)
}

// switchOver returns the changes that make the target's data the current data.
func switchOver(g group, now time.Time) []cluster.Change {
	return g.change(func(v *cluster.Volume) { switchVolume(v, now) })
}

func switchVolume(v *cluster.Volume, now time.Time) {
	t := v.Transfer
	// A copy may be of a removed node, whose replica has since started with an empty volume on the source.
	sources := []string{t.From}
	if standby := standbyOn(v, t.To); standby != nil {
		if t.Kind == cluster.TransferRestore && standby.From != t.From {
			sources = append(sources, standby.From)
		}
		dropStandby(v, t.To)
		v.Leftovers = append(v.Leftovers, cluster.VolumeLeftover{Node: t.To, Transfer: t.ID, Copy: true})
	}
	// If the target goes on with data of its own, a complete copy may be the last of the source's, and newer.
	unrelated := t.InPlace && !v.OutdatedOn(t.To)
	dropOutdated(v, t.To)
	for i, o := range v.Outdated {
		if slices.Contains(sources, o.MovedTo) {
			v.Outdated[i].MovedTo = t.To
		}
	}
	for _, node := range sources {
		dropOutdated(v, node)
		v.Outdated = append(v.Outdated, cluster.OutdatedVolume{Node: node, MovedTo: t.To, Since: now})
	}
	for i, c := range v.Copies {
		if slices.Contains(sources, c.From) && (!unrelated || c.Taken.IsZero()) {
			v.Copies[i].From = t.To
		}
	}
	end(v, "", now)
}

// recordCopy returns the changes that end a transfer whose standby copy is complete.
func recordCopy(g group, results map[string]volumecopy.Result, now time.Time) []cluster.Change {
	return g.change(func(v *cluster.Volume) {
		r := results[v.Name]
		if standbyOn(v, g.To) == nil {
			v.Copies = append(v.Copies, cluster.StandbyCopy{Node: g.To})
		}
		standby := standbyOn(v, g.To)
		standby.From, standby.Taken, standby.Size, standby.Error = g.From, r.Taken, r.Bytes, ""
		v.Transfer.Size, v.Transfer.Paused = r.Bytes, r.Paused
		end(v, "", now)
	})
}

// abandon returns the changes that give up a transfer. The source keeps the current data.
func abandon(g group, why string, now time.Time) []cluster.Change {
	return g.change(func(v *cluster.Volume) { abandonVolume(v, why, now) })
}

func abandonVolume(v *cluster.Volume, why string, now time.Time) {
	t := v.Transfer
	left := cluster.VolumeLeftover{Node: t.To, Transfer: t.ID, Restore: t.Kind == cluster.TransferRestore}
	if t.Step == cluster.StepActivate && !t.InPlace && !v.OutdatedOn(t.To) {
		// The target may have the volume by now, and will report it. It must not count as current data.
		left.Marked = true
		mark := cluster.OutdatedVolume{Node: t.To, MovedTo: t.From, Since: now}
		if standby := standbyOn(v, t.To); left.Restore && standby != nil {
			mark.Since = standby.Taken
		}
		for i, o := range v.Outdated {
			if o.MovedTo == t.To {
				v.Outdated[i].MovedTo = t.From
			}
		}
		dropOutdated(v, t.From)
		v.Outdated = append(v.Outdated, mark)
	}
	v.Leftovers = append(v.Leftovers, left)
	if standby := standbyOn(v, t.To); t.Kind == cluster.TransferCopy && standby != nil {
		if standby.Error = why; standby.Taken.IsZero() && standby.Schedule == "" {
			dropStandby(v, t.To)
		}
	}
	end(v, why, now)
}
