package volumetransfer

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// A move leaves outdated data on its source, which is recorded by node id so that no task uses it. A machine that
// leaves and joins again gets a new id. This file recognizes it by its host name, and marks its volume as outdated
// again.

// followRejoins returns the changes that keep outdated data outdated when its machine joins again.
func followRejoins(snap *cluster.Snapshot) (changes []cluster.Change) {
	for stored := range snap.Volumes() {
		if stored.Transfer != nil {
			continue
		}
		v := editable(stored)
		v.Hostnames = hostnames(snap, stored)
		for _, o := range stored.Outdated {
			n := rejoined(snap, o, v.Hostnames[o.Node])
			if n == nil || volumeplace.Unrestored(o) {
				continue
			}
			// Only the first report counts: a volume that the node gets later has other data.
			v.Hostnames[o.Node] = ""
			target := func(o cluster.OutdatedVolume) bool { return o.MovedTo == n.ID }
			if _, has := n.Volume(v.Name); has && !v.OutdatedOn(n.ID) && !slices.ContainsFunc(v.Outdated, target) &&
				len(writers(snap, n.ID, []string{v.Name})) == 0 {
				v.Outdated = append(v.Outdated, cluster.OutdatedVolume{Node: n.ID, MovedTo: o.MovedTo, Since: o.Since})
			}
		}
		if !maps.Equal(v.Hostnames, stored.Hostnames) {
			changes = append(changes, cluster.UpdateOf(v))
		}
	}
	return changes
}

// hostnames returns the names of the nodes whose data is outdated, or will be after a restore.
func hostnames(snap *cluster.Snapshot, v *cluster.Volume) map[string]string {
	names := map[string]string{}
	note := func(id string) {
		if name, known := v.Hostnames[id]; known && dead(snap, id) {
			names[id] = name
		} else if n := snap.Node(id); n != nil {
			names[id] = n.Description.Hostname
		}
	}
	for _, o := range v.Outdated {
		note(o.Node)
	}
	for _, c := range v.Copies {
		note(c.From)
	}
	return names
}

// rejoined returns the node that has taken the name of a dead one since its data became outdated, once it has reported.
func rejoined(snap *cluster.Snapshot, o cluster.OutdatedVolume, hostname string) *cluster.Node {
	if hostname == "" || !dead(snap, o.Node) {
		return nil
	}
	for n := range snap.Nodes() {
		if n.Description.Hostname == hostname && n.CreatedAt.After(o.Since) && n.State() == swarm.NodeStateReady &&
			n.ReportsVolumes() {
			return n
		}
	}
	return nil
}
