package manager

import (
	"cmp"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/usage"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// evaluateErrorRates returns the services whose updates the requests have something new to say about, as they are to be
// stored. The requests themselves stay out of the log.
func evaluateErrorRates(
	snap *cluster.Snapshot, readUsage func(func(*usage.History)) bool, now time.Time,
) (changed []*cluster.Service) {
	for svc := range snap.Services() {
		if !errorrate.Judging(&svc.Service) {
			continue
		}
		var tallies map[uint64][]usage.Tally
		readUsage(func(h *usage.History) { tallies = h.Tallies(svc.ID) })
		if j := errorrate.Judge(snap, svc, tallies, now); j.Result != "" {
			changed = append(changed, withErrorRateResult(snap, svc, j))
		}
	}
	return changed
}

// withErrorRateResult returns a copy of the service whose update has the judgement.
func withErrorRateResult(snap *cluster.Snapshot, svc *cluster.Service, j errorrate.Judgement) *cluster.Service {
	next := new(*svc)
	if j.Failure != "" {
		next = orchestrator.FailUpdate(snap, svc, j.Failure)
	}
	status, details := *next.UpdateStatus, statuscode.UpdateOf(next)
	status.Message, details.ErrorRate = cmp.Or(j.Message, status.Message), j.Result
	statuscode.SetUpdate(snap, next, status, details)
	return next
}
