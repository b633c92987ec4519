package manager

import (
	"cmp"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file enforces the error rate limit of rolling updates.

// evaluateErrorRates compares the error rates of old and new replicas in the current updates. It returns a modified
// copy of each service with a new result or other rejected versions, for the caller to store. The request counts stay
// out of the Raft log.
func evaluateErrorRates(
	snap *cluster.Snapshot, readUsage func(func(*usage.History)) bool, now time.Time,
) (changed []*cluster.Service) {
	for svc := range snap.Services() {
		var j errorrate.Evaluation
		if errorrate.IsEvaluated(&svc.Service) {
			j = errorrate.Evaluate(snap, svc, talliesOf(readUsage, svc.ID), now)
		}
		next := svc
		rejected := errorrate.RejectedVersions(snap, svc, j.Failure != "" || errorrate.Failed(svc))
		if !slices.Equal(rejected, svc.RejectedVersions) {
			next = new(*svc)
			next.RejectedVersions = rejected
		}
		if j != (errorrate.Evaluation{}) {
			next = withErrorRateResult(snap, next, j)
		}
		if next != svc {
			changed = append(changed, next)
		}
	}
	return changed
}

func talliesOf(readUsage func(func(*usage.History)) bool, serviceID string) (tallies map[uint64][]usage.Tally) {
	readUsage(func(h *usage.History) { tallies = h.Tallies(serviceID) })
	return tallies
}

// withErrorRateResult returns a copy of the service whose update status records j. A failure in j fails the update.
func withErrorRateResult(snap *cluster.Snapshot, svc *cluster.Service, j errorrate.Evaluation) *cluster.Service {
	next := new(*svc)
	if j.Failure != "" {
		next = orchestrator.FailUpdate(snap, svc, j.Failure)
	}
	status, details := *next.UpdateStatus, statuscode.UpdateOf(next)
	status.Message, details.ErrorRate = cmp.Or(j.Message, status.Message), j.Result
	statuscode.SetUpdate(next, status, details)
	return next
}
