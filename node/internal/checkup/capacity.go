package checkup

import (
	"fmt"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/node/doctor"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// maxLosses is how many nodes the check of spare capacity names before it ends.
const maxLosses = 5

// SpareCapacity finds the nodes whose loss would leave replicas without a place. It says nothing about a cluster of one
// node, whose owner knows that.
func SpareCapacity(snap *cluster.Snapshot, now time.Time) []doctor.Finding {
	const check = "spare capacity"
	if snap.Len(cluster.KindNode) < 2 {
		return nil
	}
	var out []doctor.Finding
	for n, shortages := range scheduler.NodeLosses(snap, now, orchestrator.BindingVolume) {
		if len(shortages) == 0 {
			continue
		}
		if len(out) == maxLosses {
			return append(out, doctor.Bad(check, "See 'miniswarm node ls --resources'.", "the same holds for more nodes"))
		}
		var parts []string
		for _, s := range shortages[:min(len(shortages), maxServices)] {
			parts = append(parts, fmt.Sprintf("%d of %s", s.Replicas, s.Service))
			if s.Volume != "" {
				parts[len(parts)-1] += " (its volume " + s.Volume + " is there)"
			}
		}
		out = append(out, doctor.Bad(check,
			"1. See why: 'miniswarm simulate --from-cluster --fail "+reference(snap, n)+"'. "+
				"2. If that is not intended, add a node, or change reservations, constraints or volumes.",
			"if %s fails, replicas find no other node: %s", Name(n), strings.Join(parts, ", ")))
	}
	if len(out) == 0 {
		return []doctor.Finding{doctor.Good(check, "the replicas of any one node would fit on the others")}
	}
	return out
}
