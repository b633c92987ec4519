package errorrate

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
)

// RejectedVersions returns what [cluster.Service.RejectedVersions] should be. rejectsSpec is set if the service's
// present spec has exceeded the limit. An earlier version stays rejected until its tasks have ended, or until it is the
// present spec again without such a failure, which means that the user has accepted it.
func RejectedVersions(snap *cluster.Snapshot, svc *cluster.Service, rejectsSpec bool) (versions []uint64) {
	if !rejectsSpec && len(svc.RejectedVersions) == 0 || snap.CheckFeature(cluster.FeatureRejectedVersions) != nil {
		return nil
	}
	for t := range snap.TasksOfService(svc.ID) {
		rejected := rejectsSpec
		if outdated, _ := t.Differs(svc); outdated {
			rejected = slices.Contains(svc.RejectedVersions, t.SpecVersion.Index)
		}
		if rejected && !cluster.Terminal(t.Status.State) {
			versions = append(versions, t.SpecVersion.Index)
		}
	}
	slices.Sort(versions)
	return slices.Compact(versions)
}
