package simulate

import (
	"maps"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// volumeReports returns the changes with which nodes report the volumes that they create for the tasks in reports.
// Nothing is written to a simulated volume, so its size is not known.
func volumeReports(snap *cluster.Snapshot, reports []cluster.Change) (changes []cluster.Change) {
	created := make(map[string][]cluster.NodeVolume) // by node
	for _, c := range reports {
		if c.Task == nil || c.Task.Status == nil || cluster.Terminal(c.Task.Status.State) {
			continue
		}
		t := snap.Task(c.ID)
		n := snap.Node(t.NodeID)
		if n == nil || volumeplace.First(t.Spec.ContainerSpec) == "" || !n.ReportsVolumes() {
			continue
		}
		for _, name := range volumeplace.Names(t, n) {
			if _, has := n.Volume(name); !has {
				created[n.ID] = append(created[n.ID], cluster.NodeVolume{Name: name, Size: cluster.UnknownSize})
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(created)) {
		n := snap.Node(id)
		d := cluster.WithVolumes(n.Description, append(n.Volumes(), created[id]...))
		changes = append(changes, cluster.PatchNode(id, cluster.NodePatch{Description: &d}))
	}
	return changes
}
