package statuscode

import (
	"cmp"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Docker's statuses of tasks and updates have only free-text messages. The details are their machine-readable form,
// which older versions do not store. This file reads the details, and falls back to matching the message (table.go).

// CauseOf returns why a task waits or has ended, "" if there is no [cluster.Cause] for that.
func CauseOf(t *cluster.Task) cluster.Cause {
	switch st := &t.Status; {
	case t.Details != nil && t.Details.Cause != "":
		return t.Details.Cause
	case NotHealthyYet.In(st.Err):
		return cluster.CauseAwaitsHealth
	case HealthOverdue.In(st.Err):
		return cluster.CauseHealthOverdue
	case Evicted.In(st.Message):
		return cluster.CauseEvicted
	case Stopping.In(st.Message):
		return cluster.CauseStopping
	case InitFinished.In(st.Message):
		return cluster.CauseInitFinished
	case VolumeMissing.In(st.Err):
		return cluster.CauseVolumeMissing
	case VolumeLost.In(st.Err):
		return cluster.CauseVolumeLost
	case VolumeMoving.In(st.Err):
		return cluster.CauseVolumeMoving
	case ReadyTimeout.In(st.Err):
		return cluster.CauseReadyTimeout
	case PullFailed.In(st.Err):
		return cluster.CausePullFailed
	case NoMemory.In(st.Err):
		return cluster.CauseNoMemory
	case Unmeasured.In(st.Err):
		return cluster.CauseUnmeasured
	case NodeOutOfMemory.In(st.Err):
		return cluster.CauseNodeMemory
	}
	return ""
}

var errorRates = map[cluster.ErrorRate]*Code{
	cluster.ErrorRateUnjudged: ErrorRateUnjudged,
	cluster.ErrorRateFine:     ErrorRateFine,
	cluster.ErrorRateShared:   ErrorRateShared,
	cluster.ErrorRateAlone:    ErrorRateAlone,
	cluster.ErrorRateWorse:    ErrorRateExceeded,
}

// NoteOn returns the words for the error rate of an update that goes on or is completed.
func NoteOn(rate cluster.ErrorRate) string { return errorRates[rate].Text() }

// UpdateOf returns the details of a service's update. They are zero if it has none.
func UpdateOf(s *cluster.Service) cluster.UpdateDetails {
	u, d := s.UpdateStatus, s.UpdateDetails
	if u != nil && d != nil && u.StartedAt != nil && u.StartedAt.Equal(d.StartedAt) {
		return *d
	}
	return UpdateIn(u)
}

// UpdateIn is [UpdateOf] for commands: Docker's API has only the message. u may be nil.
func UpdateIn(u *swarm.UpdateStatus) (d cluster.UpdateDetails) {
	if u == nil {
		return d
	}
	for rate, code := range errorRates { // a message has at most one
		if code.In(u.Message) {
			d.ErrorRate = rate
		}
	}
	d.FailedTask, d.BrokeDomain = TaskFailed.Object(u.Message), BrokeDomain.In(u.Message) || BrokePort.In(u.Message)
	_, message, completed := Completed.Cut(u.Message)
	if !completed {
		message, _, _ = UpdateWaits.Cut(u.Message)
	}
	_, why, found := RolledBack.Cut(strings.TrimPrefix(message, ": "))
	d.RolledBack, d.Why = found, strings.TrimPrefix(why, " ")
	return d
}

// TaskErrorIn returns the error of the failed task that an update's reason quotes, or "".
func TaskErrorIn(why string) string {
	_, rest, _ := TaskFailed.Cut(why)
	if text, isQuoted := strings.CutPrefix(rest, ": "); isQuoted {
		return text
	}
	return ""
}

// SetUpdate gives a copy of a service a new status of its update, with its details.
func SetUpdate(s *cluster.Service, status swarm.UpdateStatus, d cluster.UpdateDetails) {
	s.UpdateStatus, s.UpdateDetails = &status, nil
	if status.StartedAt != nil {
		d.StartedAt = *status.StartedAt
		s.UpdateDetails = &d
	}
}

// AwaitsTurn reports whether an update waits for another member of its replicated store. Such an update has no task
// yet, but is not stuck: the leader continues or pauses it. u may be nil.
func AwaitsTurn(u *swarm.UpdateStatus) bool { return u != nil && AwaitsMember.In(u.Message) }

// IsCanary reports whether a paused update of Docker's API is a canary. Managers have [cluster.Service.HasCanary].
func IsCanary(u *swarm.UpdateStatus) bool { return u != nil && Canary.In(u.Message) }

// BlockingMember returns the other store member because of which an update with this message has ended, or "".
func BlockingMember(message string) string {
	return cmp.Or(MemberFailed.Object(message), MemberLate.Object(message))
}

// IsUnhealthyListener returns [cluster.StatusDetails.ListensUnhealthy], also in a cluster that does not store it.
func IsUnhealthyListener(t *cluster.Task) bool {
	stored := t.Details != nil && t.Details.ListensUnhealthy
	return stored || ListensUnhealthy.In(t.Status.Message)
}
