package volumeplace

import (
	"fmt"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file predicts where a service's replicas would go because of their local volumes, before a spec is stored.
// 'stack deploy' uses it to place groups of services, and to reject constraints that would leave data behind. A holder
// is a node with current data under a volume's name.

// forecast returns the destinations that the volumes give to the replicas of a service, with at least one replica.
func (ix *Index) forecast(snap *cluster.Snapshot, s *cluster.Service) (all []Destination) {
	if !Pinned(snap, s) {
		return nil
	}
	nums := slots(snap, s)
	if len(nums) == 0 {
		nums = []int{SingleSlot(snap, s)}
	}
	for _, num := range nums {
		t := Next(snap, s, num)
		v := ix.byVolumes(snap, s, t)
		if v.Node != "" {
			defer ix.Assume(t, v.Node, false)()
		}
		all = append(all, v)
	}
	return all
}

// DataOf returns the volumes to which the replicas of a service would go, one for each node. If that is undecided, it
// returns all candidates.
func (ix *Index) DataOf(snap *cluster.Snapshot, s *cluster.Service) (places []Place) {
	for _, v := range ix.forecast(snap, s) {
		if v.Node != "" {
			places = append(places, Place{v.Volume, v.Node})
		} else if v.Wait != "" {
			for _, name := range Pins(snap, s, Next(snap, s, SingleSlot(snap, s))) {
				for _, id := range ix.holders(snap, name) {
					places = append(places, Place{name, id})
				}
			}
		}
	}
	return slices.Compact(places)
}

// AwayFromData says from which data the new constraints of a service would keep a replica, and what to do. It returns
// "" if there is none. Constraints on labels do not count, because the labels may follow.
func (ix *Index) AwayFromData(snap *cluster.Snapshot, old, s *cluster.Service) string {
	if !Pinned(snap, old) || slices.Equal(constraintsOf(&old.Spec.TaskTemplate), constraintsOf(&s.Spec.TaskTemplate)) {
		return ""
	}
	written, _ := scheduler.ParseConstraints(nodenetwork.WithoutPin(&s.Spec.TaskTemplate))
	for _, v := range ix.forecast(snap, s) {
		if n := snap.Node(v.Node); n != nil && excludesByName(written, n) {
			return fmt.Sprintf("the new constraints keep %s from its data in volume %s; to move the data first, %s",
				s.Spec.Name, placesText(snap, []Place{{v.Volume, v.Node}}), howToMove(old, v.Volume))
		}
	}
	return ""
}

// AwayFromBridge says from which data of owner the pin of s keeps it, and what to do. It returns "" if there is none.
func (ix *Index) AwayFromBridge(snap *cluster.Snapshot, s, owner *cluster.Service) string {
	task := &s.Spec.TaskTemplate
	pin := nodenetwork.NodeOf(task)
	if pin == "" {
		return ""
	}
	written, _ := scheduler.ParseConstraints(nodenetwork.WithoutPin(task))
	places, next := ix.DataOf(snap, owner), Next(snap, s, SingleSlot(snap, s))
	for _, v := range replicadata.Volumes(next) { // also those that a failover would give up
		if v.HasData() && replicadata.IsSingle(s) {
			places = append(places, Place{v.Name, replicadata.NodeOf(snap, next)})
		}
	}
	for _, p := range places {
		if n := snap.Node(p.Node); n != nil && n.ID != pin && meets(n, written) {
			return fmt.Sprintf("needs the %s of %s, but the data is in volume %s; run 'miniswarm volume move %s %[2]s' "+
				"first, or with --from-copy --force to continue with the data on %[2]s",
				nodenetwork.Of(task), nodeName(snap, pin), placesText(snap, []Place{p}), p.Volume)
		}
	}
	return ""
}

// howToMove includes the removal of constraints, because a move refuses a target that they exclude.
func howToMove(s *cluster.Service, volume string) string {
	move := "'miniswarm volume move " + volume + " NODE'"
	flags := ""
	for _, c := range constraintsOf(&s.Spec.TaskTemplate) {
		flags += fmt.Sprintf("--constraint-rm %q ", c)
	}
	if flags == "" {
		return "run " + move
	}
	return "run 'miniswarm service update " + flags + s.Spec.Name + "' and " + move
}

func (ix *Index) hasCopy(snap *cluster.Snapshot, p Place) bool {
	return slices.Contains(ix.holders(snap, p.Volume), p.Node) && mayHaveFiles(snap, p)
}

// mayHaveFiles is false only if the node reports the volume as empty.
func mayHaveFiles(snap *cluster.Snapshot, p Place) bool {
	n := snap.Node(p.Node)
	if n == nil || n.FeatureLevel() < 3 { // Stored by 0.3: a size of 0 for minutes after the first write
		return true
	}
	v, has := n.Volume(p.Volume)
	return !has || v.Size != 0
}
