package volumetransfer

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// group has the volumes that travel together in one transfer: a move, a standby copy or a failover to a copy. Each
// volume stores a transfer with the same ID. The embedded one is that of the first volume.
type group struct {
	*cluster.VolumeTransfer
	volumes []*cluster.Volume
}

// groups returns the transfers that are going on.
func groups(snap *cluster.Snapshot) (all []group) {
	for v := range snap.Volumes() {
		if v.Transfer == nil {
			continue
		}
		i := slices.IndexFunc(all, func(g group) bool { return g.ID == v.Transfer.ID })
		if i < 0 {
			i, all = len(all), append(all, group{VolumeTransfer: v.Transfer})
		}
		all[i].volumes = append(all[i].volumes, v)
	}
	return all
}

// groupOf returns the transfer that a volume is in. v.Transfer must not be nil.
func groupOf(snap *cluster.Snapshot, v *cluster.Volume) group {
	all := groups(snap)
	return all[slices.IndexFunc(all, func(g group) bool { return g.ID == v.Transfer.ID })]
}

func (g group) names() (names []string) {
	for _, v := range g.volumes {
		names = append(names, v.Name)
	}
	return names
}

// change returns the changes that edit every volume. They are refused if a volume has changed meanwhile.
func (g group) change(edit func(*cluster.Volume)) (changes []cluster.Change) {
	for _, v := range g.volumes {
		v = editable(v)
		edit(v)
		changes = append(changes, cluster.UpdateOf(v))
	}
	return changes
}

// editable returns a copy that may be changed.
func editable(v *cluster.Volume) *cluster.Volume {
	c := *v
	c.Outdated, c.Copies = slices.Clone(v.Outdated), slices.Clone(v.Copies)
	c.Ended, c.Leftovers = slices.Clone(v.Ended), slices.Clone(v.Leftovers)
	if v.Transfer != nil {
		c.Transfer = new(*v.Transfer)
	}
	return &c
}

// standbyOn returns the entry of the node's standby copy, nil if there is none. v may be nil.
func standbyOn(v *cluster.Volume, node string) *cluster.StandbyCopy {
	for i := 0; v != nil && i < len(v.Copies); i++ {
		if v.Copies[i].Node == node {
			return &v.Copies[i]
		}
	}
	return nil
}

func dropStandby(v *cluster.Volume, node string) {
	v.Copies = slices.DeleteFunc(v.Copies, func(c cluster.StandbyCopy) bool { return c.Node == node })
}

func dropOutdated(v *cluster.Volume, node string) {
	v.Outdated = slices.DeleteFunc(v.Outdated, func(o cluster.OutdatedVolume) bool { return o.Node == node })
}

// absence returns why a node cannot take part in a transfer, "" if it can or is still looking for a new leader.
func absence(snap *cluster.Snapshot, id string) string {
	switch n := snap.Node(id); {
	case n == nil:
		return "node " + id + " was removed"
	case n.EngineGone():
		return "the Docker Engine of " + snap.NodeName(id) + " is not responding"
	case n.Status.State == swarm.NodeStateDown:
		return snap.NodeName(id) + " is down"
	}
	return ""
}

// dead reports whether a node is down or was removed. Such a node does not report the end of its tasks.
func dead(snap *cluster.Snapshot, id string) bool {
	n := snap.Node(id)
	return n == nil || n.Status.State == swarm.NodeStateDown
}
