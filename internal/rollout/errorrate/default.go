package errorrate

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// This file has the rules of the default limit. Nobody has asked for it, so it does not watch each new replica. It
// holds the update only while the new version fails, and rejects only one that still fails after a warm-up. Meanwhile,
// the reverse proxies send that version few requests (internal/https/proxy/trial.go).

const (
	defaultLimit = 0.5
	// warmUp is the 10 s for which a new replica may fail, and the time until the leader has heard of that.
	warmUp = 12 * time.Second
	// maxHold ends the hold for a version that fails too few requests to be rejected.
	maxHold = time.Minute
	// fewRequests are the first sign of how a version responds.
	fewRequests = 3
	// recently is well above the pause between two trial requests, and the time until a busy node reports them.
	recently = 10 * time.Second
	// trafficWindow is how long before a new replica's start the requests show whether it will soon have some.
	trafficWindow = 5 * time.Second
)

// ByDefault reports whether a service has an update under way that is evaluated by the default limit.
func ByDefault(svc *swarm.Service) bool { return IsEvaluated(svc) && !IsSet(&svc.Spec) }

// IsHeld reports whether an update must neither go on nor complete, because its new replicas fail and may recover.
func IsHeld(svc *cluster.Service) bool {
	return ByDefault(&svc.Service) && statuscode.UpdateOf(svc).ErrorRate == cluster.ErrorRateAlone
}

// IsAwaited reports whether a rollout whose replicas are ready has to wait for the result of the limit.
func IsAwaited(svc *swarm.Service) bool {
	return IsEvaluated(svc) && IsSet(&svc.Spec) || IsHeld(&cluster.Service{Service: *svc})
}

// KeepsLast reports whether an update keeps its last old replicas for a moment, because requests are about to show
// whether they are still needed. The service must be evaluated [ByDefault].
func KeepsLast(snap *cluster.Snapshot, svc *cluster.Service, tallies map[uint64][]usage.Tally, now time.Time) bool {
	replicas := runningReplicas(snap, svc, now)
	parallelism := uint64(1)
	if c := svc.Spec.UpdateConfig; c != nil {
		parallelism = c.Parallelism
	}
	if parallelism > 0 && replicas.old > parallelism || replicas.first.IsZero() {
		return false
	}
	newOnes, oldOnes, _ := splitTallies(snap, svc, tallies, now)
	new, old := counts(defaultLimit, newOnes, oldOnes)
	if new.Requests >= fewRequests { // the hold takes over with the next evaluation
		return isFailing(newOnes, old, now) && now.Sub(replicas.last) < maxHold
	}
	var traffic Counts
	for _, t := range oldOnes {
		if replicas.first.Sub(t.Time) < trafficWindow {
			traffic = traffic.plus(t)
		}
	}
	patience := MinWatch
	if new.Errors > 0 { // a bad sign is worth the wait for more
		patience = warmUp
	}
	return traffic.Requests >= enough(defaultLimit) && now.Sub(replicas.first) < patience
}

// defaultResult returns ErrorRateWorse to fail the update, ErrorRateAlone to hold it, or "".
func defaultResult(
	snap *cluster.Snapshot, svc *cluster.Service, newOnes []usage.Tally, new, old Counts, now time.Time,
) cluster.ErrorRate {
	replicas := runningReplicas(snap, svc, now)
	if isFailing(newOnes, old, now) && !replicas.last.IsZero() {
		warm := replicas.last.Add(warmUp)
		latest := newOnes[len(newOnes)-1]
		failsWhenWarm := latest.Time.After(warm) && 2*latest.Errors > latest.Requests
		// Without an old replica, nothing shows whether both versions would fail now.
		excused := replicas.old == 0 && backendChanges(snap, svc, now)
		if failsWhenWarm && !excused && Compare(defaultLimit, new, old) == Worse {
			return cluster.ErrorRateWorse
		}
	} else if !IsHeld(svc) || new.Requests >= fewRequests { // otherwise an earlier leader knew more
		return ""
	}
	if now.Sub(replicas.last) >= maxHold {
		return ""
	}
	return cluster.ErrorRateAlone
}

// isFailing reports whether the latest requests of the new replicas exceed the default limit.
func isFailing(newOnes []usage.Tally, old Counts, now time.Time) bool {
	const latestRequests = 10
	if len(newOnes) == 0 || now.Sub(newOnes[len(newOnes)-1].Time) > recently {
		return false
	}
	var latest Counts
	for _, t := range slices.Backward(newOnes) {
		if latest = latest.plus(t); latest.Requests >= latestRequests {
			break
		}
	}
	return latest.Errors >= fewRequests && old.Requests >= enough(defaultLimit) && latest.rate()-old.rate() > defaultLimit
}

// running describes the running replicas of an update: how many are old, and when the new ones began to run.
type running struct {
	old         uint64
	first, last time.Time
}

func runningReplicas(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) (r running) {
	for t := range snap.TasksOfService(svc.ID) {
		if !t.Running() {
			continue
		}
		if outdated, _ := t.Differs(svc); outdated {
			r.old++
			continue
		}
		since := wallclock.Past(t.ReportedAt(), now)
		if r.first.IsZero() || since.Before(r.first) {
			r.first = since
		}
		if since.After(r.last) {
			r.last = since
		}
	}
	return r
}

// backendChanges reports whether a service of the same stack without a domain, such as its database, is being updated
// or may still be warming up.
func backendChanges(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) bool {
	stack := svc.Spec.Labels[cluster.LabelStack]
	for other := range snap.Services() {
		u := other.UpdateStatus
		if stack == "" || other.Spec.Labels[cluster.LabelStack] != stack || cluster.HasDomain(other.Spec.Labels) || u == nil {
			continue
		}
		if u.State == swarm.UpdateStateUpdating || u.CompletedAt != nil && wallclock.Age(*u.CompletedAt, now) < warmUp {
			return true
		}
	}
	return false
}
