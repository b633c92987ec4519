package engineapi

import (
	"net/http"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// hostPIDSupport returns [api.CheckAnswer.HostPID]. It only informs the client: admission and the nodes decide.
func hostPIDSupport(snap *cluster.Snapshot, r *http.Request) *api.HostPID {
	if restricted(r) {
		return &api.HostPID{Denied: true}
	}
	if snap.CheckFeature(cluster.FeatureHostPID) != nil {
		return nil
	}
	support := &api.HostPID{}
	for n := range snap.Nodes() {
		if cluster.Allowed(n).Privileged && n.FeatureLevel() >= cluster.FeatureHostPID.Level {
			support.Nodes = append(support.Nodes, n.ID)
		}
	}
	return support
}
