package scheduler

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// UnfitPlatforms returns the ordered platforms of the nodes that meet a placement's constraints, such as "linux/arm64",
// if none of these nodes has one of the placement's platforms. Otherwise it returns nil.
func UnfitPlatforms(snap *cluster.Snapshot, p swarm.Placement) (names []string) {
	constraints, err := ParseConstraints(p.Constraints)
	if err != nil || len(p.Platforms) == 0 {
		return nil
	}
	for n := range snap.Nodes() {
		have := n.Description.Platform
		if have == (swarm.Platform{}) || !meetsAll(constraints, n) {
			continue
		}
		if slices.ContainsFunc(p.Platforms, func(want swarm.Platform) bool { return platformMatches(want, have) }) {
			return nil
		}
		names = append(names, platformName(have))
	}
	slices.Sort(names)
	return slices.Compact(names)
}
