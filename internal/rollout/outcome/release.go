package outcome

import "github.com/miniswarm/miniswarm/cluster"

// NewestRelease returns the latest release (deployment) of a stack, or an empty release if the stack has none.
func NewestRelease(snap *cluster.Snapshot, stack string) *cluster.Release {
	newest := &cluster.Release{}
	for r := range snap.Releases() {
		if r.Stack == stack && r.Number > newest.Number {
			newest = r
		}
	}
	return newest
}

// IsUnderWay reports whether a release has not ended yet.
func IsUnderWay(r *cluster.Release) bool {
	return r.State == cluster.ReleaseDeploying || r.State == cluster.ReleaseRollingOut
}
