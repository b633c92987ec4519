package checkup

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/usage"
	"github.com/miniswarm/miniswarm/node/doctor"
)

// lastinglyFull is how long a node's processors are full before that is more than a peak.
const lastinglyFull = time.Minute

// Load warns of nodes whose processors stay full.
func Load(h *usage.History, snap *cluster.Snapshot, now time.Time) []doctor.Finding {
	p, full := h.FullNodes(snap, now, lastinglyFull)
	if !full {
		return nil
	}
	return []doctor.Finding{doctor.Bad("load", p.Advice, "%s, and have been for a minute or more", p.Text)}
}
