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
		if supports(p.Platforms, have) {
			return nil
		}
		names = append(names, platformName(have))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// supports reports whether an image for these platforms runs on a node of platform have.
func supports(platforms []swarm.Platform, have swarm.Platform) bool {
	return slices.ContainsFunc(platforms, func(want swarm.Platform) bool { return platformMatches(want, have) })
}

// platformMatches reports whether a node of platform have can run an image for platform want. Empty parts of want match
// everything. A node that has not reported its platform can run no image.
func platformMatches(want, have swarm.Platform) bool {
	if have == (swarm.Platform{}) {
		return false
	}
	if want.Architecture != "" && architecture(want.Architecture) != architecture(have.Architecture) {
		return false
	}
	return want.OS == "" || want.OS == have.OS
}

// architecture returns the name that image manifests use for an architecture; kernels use other names for some.
func architecture(name string) string {
	switch name {
	case "x86_64":
		return "amd64"
	case "aarch64":
		return "arm64"
	}
	return name
}
