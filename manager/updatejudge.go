package manager

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/usage"
	"github.com/miniswarm/miniswarm/internal/service/errorrate"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// judgeUpdates returns the services whose updates the requests have something new to say about, as they are to be
// stored. The requests themselves stay out of the log.
func judgeUpdates(
	snap *cluster.Snapshot, readUsage func(func(*usage.History)) bool, now time.Time,
) (changed []*cluster.Service) {
	for svc := range snap.Services() {
		if !errorrate.Judging(&svc.Service) {
			continue
		}
		var tallies map[uint64][]usage.Tally
		readUsage(func(h *usage.History) { tallies = h.Tallies(svc.ID) })
		switch j := errorrate.Judge(snap, svc, tallies, now); {
		case j.Failure != "":
			changed = append(changed, orchestrator.FailUpdate(snap, svc, j.Failure))
		case j.Message != "":
			next, status := *svc, *svc.UpdateStatus
			status.Message, next.UpdateStatus = j.Message, &status
			changed = append(changed, &next)
		}
	}
	return changed
}
