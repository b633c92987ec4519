package errorrate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file applies --update-max-error-rate to an update in progress. It divides the tallies, the reverse proxies'
// counts of requests and errors per second and spec version, between new and old replicas, and compares the two
// (compare.go).

// MinWatch is the shortest time for which a new replica is watched: nodes report, and the leader evaluates, once a
// second. An error counts only after one more report, from the replica's own node.
const MinWatch = 4 * time.Second

// Limit returns the greatest error rate of a service, and whether its updates are evaluated by it.
func Limit(spec *swarm.ServiceSpec) (limit float64, judged bool) {
	if !cluster.HasDomain(spec.Labels) {
		return 0, false
	}
	limit, set := settings.MaxErrorRateOf(spec.Labels)
	if !IsSet(spec) {
		// Turning the ready timeout off is the way to deploy a version that fails on purpose.
		limit, set = defaultLimit, settings.ReadyTimeoutOf(spec.Labels) > 0
	}
	action := cmp.Or(spec.UpdateConfig, &swarm.UpdateConfig{}).FailureAction
	return limit, set && action != swarm.UpdateFailureActionContinue
}

// IsSet reports whether the user has chosen a limit, or turned it off. Otherwise the rules of default.go apply.
func IsSet(spec *swarm.ServiceSpec) bool { return spec.Labels[settings.UpdateMaxErrorRate.Label] != "" }

// Watch returns for how long an update waits after it has started a replica, 0 without a limit that [IsSet].
func Watch(spec *swarm.ServiceSpec) time.Duration {
	if _, judged := Limit(spec); !judged || !IsSet(spec) {
		return 0
	}
	return max(cmp.Or(cmp.Or(spec.UpdateConfig, &swarm.UpdateConfig{}).Monitor, cluster.DefaultMonitor), MinWatch)
}

// IsEvaluated reports whether a service has an update under way that is evaluated. A rollback is not.
func IsEvaluated(svc *swarm.Service) bool {
	u := svc.UpdateStatus
	if u == nil || u.State != swarm.UpdateStateUpdating || u.StartedAt == nil {
		return false
	}
	_, judged := Limit(&svc.Spec)
	return judged
}

// Failed reports whether the service's update is paused because its new replicas exceeded the error rate limit.
func Failed(svc *cluster.Service) bool {
	u := svc.UpdateStatus
	return u != nil && u.State == swarm.UpdateStatePaused && statuscode.UpdateOf(svc).ErrorRate == cluster.ErrorRateWorse
}

// Evaluation is what is to be stored about an update. It is zero if there is nothing new.
type Evaluation struct {
	Result cluster.ErrorRate
	// Failure says why the update has failed. Otherwise, Message is the new message of the update.
	Failure, Message string
}

// Evaluate evaluates the update of a service for which [IsEvaluated] holds, by its [usage.History.Tallies].
func Evaluate(
	snap *cluster.Snapshot, svc *cluster.Service, tallies map[uint64][]usage.Tally, now time.Time,
) Evaluation {
	limit, _ := Limit(&svc.Spec)
	newOnes, oldOnes, watched := splitTallies(snap, svc, tallies, now)
	new, old := counts(limit, newOnes, oldOnes)
	was, result := statuscode.UpdateOf(svc).ErrorRate, cluster.ErrorRateUnjudged
	switch outcome := Compare(limit, new, old); {
	case !IsSet(&svc.Spec):
		result = defaultResult(snap, svc, newOnes, new, old, now)
	case outcome == Worse:
		result = cluster.ErrorRateWorse
	case outcome == Fine:
		result = cluster.ErrorRateFine
	case outcome == Shared:
		result = cluster.ErrorRateShared
	case outcome == Alone:
		result = cluster.ErrorRateAlone
	case outcome == TooFew && (!watched || was != ""): // an earlier leader knew more
		result = was
	}
	switch result {
	case was:
		return Evaluation{}
	case cluster.ErrorRateWorse:
		why := fmt.Sprintf("%s requests failed, and %s with the old ones; the limit is %s more", new, old, Percent(limit))
		if runningReplicas(snap, svc, now).old == 0 {
			why += "; no old replica is left"
		}
		return Evaluation{Result: result, Failure: statuscode.ErrorRateExceeded.Text(why)}
	case "":
		return Evaluation{Message: statuscode.InProgress.Text("update")}
	}
	message, note := svc.UpdateStatus.Message, statuscode.NoteOn(result)
	if before, _, waits := statuscode.UpdateWaits.Cut(message); waits {
		note += "; " + strings.TrimPrefix(message[len(before):], "; ")
	}
	return Evaluation{Result: result, Message: note}
}

// counts adds up the tallies of the new replicas, and those of the old ones that they are compared with.
func counts(limit float64, newOnes, oldOnes []usage.Tally) (new, old Counts) {
	if len(newOnes) == 0 {
		return new, old
	}
	for _, t := range newOnes {
		new = new.plus(t)
	}
	return new, baseline(oldOnes, newOnes[0].Time, max(new.Requests, 4*enough(limit)))
}

func (c Counts) plus(t usage.Tally) Counts {
	return Counts{c.Requests + t.Requests, c.Errors + t.Errors}
}

// splitTallies returns the tallies of the new replicas since the update began, and those of the replicas that it
// replaces, the oldest first. Versions that had ended before it say nothing: one of them may have been rolled back.
// watched is set once a new replica has had time for requests.
func splitTallies(
	snap *cluster.Snapshot, svc *cluster.Service, tallies map[uint64][]usage.Tally, now time.Time,
) (new, old []usage.Tally, watched bool) {
	began := *svc.UpdateStatus.StartedAt
	isNew := map[uint64]bool{svc.SpecVersion.Index: true}
	for t := range snap.TasksOfService(svc.ID) {
		if _, seen := isNew[t.SpecVersion.Index]; !seen {
			different, _ := t.Differs(svc)
			isNew[t.SpecVersion.Index] = !different
		}
		watched = watched || isNew[t.SpecVersion.Index] && t.Running() &&
			wallclock.Age(t.ReportedAt(), now) >= MinWatch
	}
	replaced := map[uint64]bool{svc.PreviousSpecVersion.Index: true}
	for t := range snap.TasksOfService(svc.ID) {
		if t.Running() || wallclock.Past(t.ReportedAt(), now).After(began) {
			replaced[t.SpecVersion.Index] = true
		}
	}
	for version, list := range tallies {
		switch {
		case isNew[version]:
			new = append(new, list...)
		case replaced[version] || len(list) > 0 && list[len(list)-1].Time.After(began):
			old = append(old, list...)
		}
	}
	if started := endOfStart(snap, svc, isNew, now); started.After(began) {
		began = started
	}
	new = slices.DeleteFunc(new, func(t usage.Tally) bool { return t.Time.Before(began) })
	byTime := func(a, b usage.Tally) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Requests, b.Requests), cmp.Compare(a.Errors, b.Errors))
	}
	slices.SortFunc(new, byTime)
	slices.SortFunc(old, byTime)
	return new, old, watched
}

// endOfStart returns until when requests say nothing about the new version, because its first replica was slow to
// start. It gets them if no other can answer. The result is zero if there was no such time.
func endOfStart(snap *cluster.Snapshot, svc *cluster.Service, isNew map[uint64]bool, now time.Time) (end time.Time) {
	const slowStart, lastReports = 3 * time.Second, 2 * time.Second
	var first *cluster.Task
	for t := range snap.TasksOfService(svc.ID) {
		switch {
		case !isNew[t.SpecVersion.Index] && t.Running():
			return time.Time{}
		case !isNew[t.SpecVersion.Index] || !t.Wanted():
		case t.Status.State == swarm.TaskStateStarting:
			end = now.Add(lastReports)
		case t.Running() && (first == nil || t.AppliedAt.Before(first.AppliedAt)):
			first = t
		}
	}
	if first == nil {
		return end
	}
	old := snap.Task(first.Replaces)
	if old != nil && cluster.Terminal(old.Status.State) && first.AppliedAt.Sub(old.AppliedAt) >= slowStart {
		return wallclock.Past(first.AppliedAt, now).Add(lastReports)
	}
	return time.Time{}
}

// baseline returns the requests of the old replicas since the new ones have had some. If those are fewer than wanted,
// as when no old replica is left, earlier ones are added, the latest first. That ends at the first sign of a change for
// the worse: a database that has just gone down fails old and new replicas alike, and their good past must not hide it.
func baseline(old []usage.Tally, since time.Time, wanted uint64) (sum Counts) {
	for _, t := range slices.Backward(old) {
		better := sum.Errors > 1 && Counts{t.Requests, t.Errors}.rate() < sum.rate()/2
		if t.Time.Before(since) && (sum.Requests >= wanted || better) {
			break
		}
		sum = sum.plus(t)
	}
	return sum
}
