package volumetransfer

import (
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// noteImplicitData names the anonymous volumes and writable files that a replica loses by leaving a node.
func (p *preflight) noteImplicitData(u user, from string) {
	if !replicadata.Kept(p.snap, u.service) {
		return
	}
	var paths []string
	for t := range p.snap.TasksOfSlot(u.service.ID, u.task.Slot) {
		if t.NodeID == from && t.Running() { // ended tasks may have had other mounts
			paths = replicadata.Paths(t)
			break
		} else if t.NodeID == from {
			paths = append(paths, replicadata.Paths(t)...)
		}
	}
	if slices.Sort(paths); len(paths) > 0 {
		p.notef("Replica %s loses any data in %s, because anonymous volumes and writable files do not move. "+
			"To keep it, first save it with 'miniswarm service cp'.", u.name(), strings.Join(slices.Compact(paths), ", "))
	}
}
