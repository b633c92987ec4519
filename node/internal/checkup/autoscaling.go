package checkup

import (
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/node/doctor"
)

// autoscaleCures has the advice for each decision that is hindered.
var autoscaleCures = map[autoscale.Code]string{
	autoscale.AtMax:     "Raise max with 'miniswarm service update --autoscale ... SERVICE'.",
	autoscale.NoNode:    "Add a node, or see what the nodes lack: 'miniswarm service explain SERVICE'.",
	autoscale.NoCPU:     "Add machines: 'miniswarm service stats SERVICE' says how many.",
	autoscale.NoTraffic: "Let clients connect anew now and then, or put a proxy in front that balances requests.",
	autoscale.Failing:   "Find the reason: 'miniswarm service ps SERVICE' and 'miniswarm service logs SERVICE'.",
	autoscale.HasVolume: "Run 'miniswarm service update --autoscale off SERVICE'.",
	autoscale.NotStored: "Read the leader's log.",
}

// Autoscaling says what the autoscaler does with each service that has one.
func Autoscaling(snap *cluster.Snapshot, decision func(serviceID string) (autoscale.Decision, bool)) []doctor.Finding {
	const check = "autoscaling"
	var hindered, others []doctor.Finding
	for s := range snap.Services() {
		switch d, ok := decision(s.ID); {
		case !ok:
		case d.Hindered():
			cure := strings.ReplaceAll(autoscaleCures[d.Code], "SERVICE", s.Spec.Name)
			hindered = append(hindered, doctor.Bad(check, cure, "%s %s", s.Spec.Name, d))
		case len(others) == maxServices:
		case d.Code == autoscale.NoSamples:
			others = append(others, doctor.Note(check, "%s %s; nodes with an older miniswarm send no samples", s.Spec.Name, d))
		default:
			others = append(others, doctor.Good(check, "%s %s", s.Spec.Name, d))
		}
	}
	return append(limit(hindered), others...)
}
