package warnings

import (
	"fmt"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Only the latest requests count, because a replica may fail some while it starts. One or two errors are ignored.
const latestRequests, fewErrors, requestsAge = 5, 2, time.Minute

// requestWarnings applies failingRequests to the leader's metrics. A manager that no longer leads returns none.
func requestWarnings(c Manager, snap *cluster.Snapshot, svc *cluster.Service) (w []api.ServiceWarning) {
	c.Usage(func(h *usage.History) { w = failingRequests(snap, svc, h, time.Now()) })
	return w
}

// failingRequests warns of a service whose current replicas fail most requests. An update with a maximum error rate
// reports that itself.
func failingRequests(
	snap *cluster.Snapshot, svc *cluster.Service, h *usage.History, now time.Time,
) []api.ServiceWarning {
	var requests, errors uint64
	for _, t := range slices.Backward(h.Tallies(svc.ID)[svc.SpecVersion.Index]) {
		if requests >= latestRequests || now.Sub(t.Time) > requestsAge {
			break
		}
		requests, errors = requests+t.Requests, errors+t.Errors
	}
	_, limited := settings.MaxErrorRateOf(svc.Spec.Labels)
	if errors <= fewErrors || 2*errors < requests || limited && svc.UpdateStatus != nil {
		return nil
	}
	var nodes []string
	for t := range snap.TasksOfService(svc.ID) {
		if t.Running() {
			nodes = append(nodes, snap.NodeName(t.NodeID))
		}
	}
	slices.Sort(nodes)
	return []api.ServiceWarning{{Nodes: slices.Compact(nodes), Message: fmt.Sprintf(
		"its replicas have failed %d of their last %d requests; 'miniswarm service logs %s' may show why. "+
			"With the label %s=5%%, an update to such replicas fails",
		errors, requests, svc.Spec.Name, settings.UpdateMaxErrorRate.Label)}}
}
