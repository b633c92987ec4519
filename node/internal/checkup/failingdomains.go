package checkup

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/usage"
	"github.com/miniswarm/miniswarm/node/doctor"
)

// NodesToAskForPorts returns the ids of the nodes that can tell whether the replicas of a service listen on the ports
// of its domains. There are none while an update is unfinished, because old replicas may keep an old port.
func NodesToAskForPorts(snap *cluster.Snapshot, svc *cluster.Service) []string {
	if u := svc.UpdateStatus; !cluster.HasDomain(svc.Spec.Labels) ||
		u != nil && u.State != swarm.UpdateStateCompleted && u.State != swarm.UpdateStateRollbackCompleted {
		return nil
	}
	ids := map[string]bool{}
	for t := range snap.TasksOfService(svc.ID) {
		if n := snap.Node(t.NodeID); t.Running() && n != nil && n.Status.State == swarm.NodeStateReady &&
			n.FeatureLevel() >= cluster.FeatureDomains.Level {
			ids[n.ID] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}

// FailingSpan is the time whose samples [FailingDomain] needs.
const FailingSpan = 30 * time.Second

// FailingDomain warns of a service whose domains do not work, whatever their certificates. ofPorts has what its nodes
// say about the ports of the domains.
func FailingDomain(name string, ofPorts []string, samples []usage.Point[usage.Replica]) (found []doctor.Finding) {
	const check = "domains"
	for _, text := range slices.Compact(slices.Sorted(slices.Values(ofPorts))) {
		found = append(found, doctor.Bad(check,
			fmt.Sprintf("'miniswarm service update --domain-add NAME:PORT %s' changes the port of a domain.", name),
			"service %s: %s", name, text))
	}
	mean := usage.Mean(samples)
	share, errors := mean.Errors.Per(mean.Requests).Or(0), mean.Errors.Or(0)*float64(len(samples))
	if len(found) > 0 || share < 0.5 || errors < 2.5 { // one or two errors are no state
		return found
	}
	return []doctor.Finding{doctor.Bad(check,
		fmt.Sprintf("'miniswarm service logs %s' or 'miniswarm service ps %[1]s' may show why.", name),
		"service %s: %.0f%% of the requests for its domains have failed in the last %v", name, 100*share, FailingSpan)}
}
