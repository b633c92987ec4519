package checkup

import (
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// These checks of 'miniswarm doctor' report exhausted resources and blocked autoscaling, from the leader's recent
// metrics (usage.History). A finding's Says is its message, Cure its hint, and Subject the key that alerts track.

// saturationPeriod is how long a node's CPUs must be saturated before that counts as more than a peak.
const saturationPeriod = time.Minute

// Load reports resource shortages. It warns of nodes whose memory is full, or whose CPUs stay saturated.
func Load(h *usage.History, snap *cluster.Snapshot, now time.Time) (found []problems.Finding) {
	if p, full := h.FullNodes(snap, now, saturationPeriod); full {
		f := problems.Shortage(p)
		found = append(found, problems.Warn(f.Check, f.Cure, "%s (for at least a minute)", f.Says).About(f.Subject))
	}
	lasting := len(found) > 0
	for _, p := range h.Problems(snap, now) {
		f := problems.Shortage(p)
		switch {
		case p.Code == usage.ProblemDisk, p.Code == usage.ProblemNodesFull && lasting: // each node reports its disks
			continue
		case p.Code == usage.ProblemNodeMemory:
			f.Level, f.Notable = problems.Warning, false
		}
		found = append(found, f)
	}
	return found
}

// autoscaleHints has the hint for each autoscaling decision that is blocked.
var autoscaleHints = map[autoscale.Code]string{
	autoscale.AtMax:  "Raise max with 'miniswarm service update --autoscale ... SERVICE'.",
	autoscale.NoNode: "Add a node, or see what the nodes lack: 'miniswarm service explain SERVICE'.",
	autoscale.NoCPU:  "Add machines: 'miniswarm service stats SERVICE' says how many.",
	autoscale.NoTraffic: "Make clients reconnect periodically, " +
		"or use a reverse proxy that balances individual requests.",
	autoscale.Failing:   "Find the reason: 'miniswarm service ps SERVICE' and 'miniswarm service logs SERVICE'.",
	autoscale.HasVolume: "Run 'miniswarm service update --autoscale off SERVICE'.",
	autoscale.NotStored: "Read the leader's log.",
}

// Autoscaling says what the autoscaler does with each service that has one.
func Autoscaling(
	snap *cluster.Snapshot, decision func(serviceID string) (autoscale.Decision, bool),
) []problems.Finding {
	const check = "autoscaling"
	var hindered, others []problems.Finding
	for s := range snap.Services() {
		switch d, ok := decision(s.ID); {
		case !ok:
		case d.Hindered():
			hint := strings.ReplaceAll(autoscaleHints[d.Code], "SERVICE", s.Spec.Name)
			hindered = append(hindered, problems.Warn(check, hint, "%s %s", s.Spec.Name, d))
		case len(others) == maxServices:
		case d.Code == autoscale.NoSamples:
			others = append(others, problems.Note(check, "%s %s", s.Spec.Name, d))
		default:
			others = append(others, problems.Pass(check, "%s %s", s.Spec.Name, d))
		}
	}
	return append(limit(hindered), others...)
}
