package problems

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// PausedWithOldVersion returns the names of the paused nodes that run an earlier version of a global service. An update
// skips them, and completes.
func PausedWithOldVersion(snap *cluster.Snapshot, s *cluster.Service) (names []string) {
	if s.Spec.Mode.Global == nil {
		return nil
	}
	for t := range snap.TasksOfService(s.ID) {
		n := snap.Node(t.NodeID)
		isPaused := n != nil && n.Spec.Availability == swarm.NodeAvailabilityPause
		if !isPaused || !t.Running() {
			continue
		}
		if isOld, _ := t.Differs(s); isOld {
			names = append(names, n.Name())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// skippedByUpdates finds the services whose old version runs on paused nodes.
func skippedByUpdates(snap *cluster.Snapshot) (found []Finding) {
	for s := range snap.Services() {
		if names := PausedWithOldVersion(snap, s); len(names) > 0 {
			found = append(found, Warn("services", "Run 'miniswarm node update --availability active "+names[0]+"'.",
				"%s still runs an old version on %s, because updates skip paused nodes",
				s.Spec.Name, strings.Join(names, ", ")).At(s.ID))
		}
	}
	return found
}
