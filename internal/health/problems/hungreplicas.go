package problems

import (
	"fmt"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// HungReplicas finds the replicas that reverse proxies have ejected. If all of a service's replicas hang, the cause is
// probably not theirs, and the check of its error rate applies.
func HungReplicas(h *usage.History, snap *cluster.Snapshot) (found []Finding) {
	for svc := range snap.Services() {
		var hung []string
		others := 0
		for t := range snap.TasksOfService(svc.ID) {
			switch n := snap.Node(t.NodeID); {
			case n == nil || !t.Running():
			case h.Hung(t.ID):
				hung = append(hung, fmt.Sprintf("%s.%s on %s", svc.Spec.Name, t.SlotName(), n.Description.Hostname))
			default:
				others++
			}
		}
		if len(hung) == 0 || others == 0 {
			continue
		}
		slices.Sort(hung)
		hint := fmt.Sprintf("Check 'miniswarm service logs %s', and restart the replicas with "+
			"'miniswarm service update --force %[1]s'. A health check replaces hung replicas automatically.", svc.Spec.Name)
		found = append(found, Warn("domains", hint,
			"service %s: requests to %s hang, so the reverse proxy prefers the other replicas",
			svc.Spec.Name, strings.Join(hung, ", ")).About("hung/"+svc.Spec.Name).At(svc.ID))
	}
	return found
}
