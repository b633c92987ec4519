package volumeplace

import (
	"fmt"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// This file handles missing volumes, which a node once had and no longer reports. A task waits if a copy can restore
// the volume, unless the user gives up the data.

// RecoveryHint returns a hint on how to recover a missing volume from a standby or outdated copy. It returns "" if
// there is no copy.
func RecoveryHint(snap *cluster.Snapshot, p Place) string {
	if restore := failoverCommand(snap, p); restore != "" {
		return "to recover from its standby copy, run " + restore
	}
	v := snap.Volume(p.Volume)
	if v == nil {
		return ""
	}
	for _, o := range slices.Backward(v.Outdated) { // the newest is last
		if n := snap.Node(o.Node); n != nil && o.MovedTo == p.Node {
			if _, has := n.Volume(p.Volume); has {
				return fmt.Sprintf("to recover from its outdated copy, run 'miniswarm volume move --from-copy %s %s'",
					p.Volume, nodeName(snap, o.Node))
			}
		}
	}
	return ""
}

// missing says why the task must not start on the node: a volume has gone from there, and a copy can bring it back.
func (d *decision) missing(node string) string {
	for _, vol := range d.volumes {
		p := Place{vol.name, node}
		if !d.snap.VolumeMissing(p.Volume, node) {
			continue
		}
		if back := RecoveryHint(d.snap, p); back != "" {
			return statuscode.VolumeMissing.Text(p.Volume, nodeName(d.snap, node),
				back+"; to give up the data, run "+GiveUpCommand(d.snap, p))
		}
	}
	return ""
}

// withoutMissing drops from a volume's nodes those from which it has gone, unless the task must wait for that data or
// may as well start there again.
func (d *decision) withoutMissing(name string, nodes []string) []string {
	several := len(nodes) > 1
	return slices.DeleteFunc(nodes, func(id string) bool {
		p, n := Place{name, id}, d.snap.Node(id)
		if !d.snap.VolumeMissing(name, id) || RecoveryHint(d.snap, p) != "" {
			return false
		}
		mayRestartThere := !several && takesTasks(n) && meets(n, d.constraints)
		return !mayRestartThere
	})
}

// vanished returns the warning for a task that starts although one of its volumes is gone, "" if none is.
func (ix *Index) vanished(
	snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task, slot []*cluster.Task, v Destination,
) string {
	home := t.Labels[cluster.LabelVolumeNode]
	for _, name := range Pins(snap, s, t) {
		node := ix.goneFrom(snap, name, home, slot, v)
		if node == "" {
			continue
		}
		start := "an empty volume " + name
		if u := ix.uses[name][v.Node]; u != nil && u.reported {
			start = "the volume " + placesText(snap, []Place{{name, v.Node}})
		}
		text := fmt.Sprintf("starts with %s, because node %s no longer has its data", start, nodeName(snap, node))
		if restore := failoverCommand(snap, Place{name, node}); restore != "" {
			text += "; the standby copy stays, and is not renewed unless you run 'miniswarm volume copy --force'"
		} else if snap.Volume(name) == nil && Stays(s) { // nodes do not report what a person has created so
			text += " (unless you created that volume by hand, on NFS or with another driver)"
		}
		return text
	}
	return ""
}

// goneFrom returns the node that has had the slot's volume and has it no more, "" if there is none.
func (ix *Index) goneFrom(snap *cluster.Snapshot, name, home string, slot []*cluster.Task, v Destination) string {
	decided := snap.Volume(name)
	hasNoNode := home == "" && v.Node == ""
	for _, id := range decided.Expected() {
		if !snap.VolumeMissing(name, id) {
			continue
		}
		if hasNoNode || id == v.Node || id == decided.Follow(home) {
			return id
		}
	}
	if record := Record(slot); record != nil {
		last := Home(record)
		ran := func(t *cluster.Task) bool { return t.NodeID == last && hasMounted(t, name) }
		if ix.isAbsent(snap, Place{name, last}) && !decided.OutdatedOn(last) && slices.ContainsFunc(slot, ran) {
			return last
		}
	}
	if decided != nil && len(ix.holders(snap, name)) == 0 { // as after 'volume rm'
		for _, c := range decided.Copies {
			if n := snap.Node(c.From); n != nil && n.LacksVolume(name) && !c.Taken.IsZero() {
				return c.From
			}
		}
	}
	return ""
}

// isAbsent reports whether the node's report lacks the volume, and no task there uses it. A task shows a volume before
// its node has reported it.
func (ix *Index) isAbsent(snap *cluster.Snapshot, p Place) bool {
	n := snap.Node(p.Node)
	return n != nil && n.LacksVolume(p.Volume) && !ix.InUse([]string{p.Volume}, p.Node)
}

// hasMounted reports whether the task has had a container with the volume.
func hasMounted(t *cluster.Task, name string) bool {
	c := t.Status.ContainerStatus
	return c != nil && c.ContainerID != "" && slices.Contains(Names(t, nil), name)
}
