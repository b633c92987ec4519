package checkup

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/load/usage"
	"github.com/miniswarm/miniswarm/node/doctor"
)

// lastinglyFull is how long a node's processors are full before that is more than a peak.
const lastinglyFull = time.Minute

// Load names what has run out. It warns of nodes whose memory is full, or whose processors stay full.
func Load(h *usage.History, snap *cluster.Snapshot, now time.Time) (found []doctor.Finding) {
	if p, full := h.FullNodes(snap, now, lastinglyFull); full {
		f := problems.Shortage(p)
		found = append(found, doctor.Bad(f.Check, f.Cure, "%s, and have been for a minute or more", f.Says).About(f.Subject))
	}
	lasting := len(found) > 0
	for _, p := range h.Problems(snap, now) {
		f := problems.Shortage(p)
		switch {
		case p.Code == usage.ProblemDisk, p.Code == usage.ProblemNodesFull && lasting: // each node reports its disks
			continue
		case p.Code == usage.ProblemNodeMemory:
			f.Level, f.Notable = doctor.Warning, false
		}
		found = append(found, f)
	}
	return found
}
