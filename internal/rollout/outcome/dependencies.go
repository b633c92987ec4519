package outcome

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// DependenciesStarted returns until when another service of the stack was starting: now if one still is, and zero if
// none has. Many programs exit or return errors until their database is there. A restart after a crash does not count,
// or two broken services would excuse each other.
func DependenciesStarted(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) (until time.Time) {
	stack := svc.Spec.Labels[stacklabel.Key]
	for other := range snap.Services() {
		if stack == "" || other.ID == svc.ID || other.Spec.Labels[stacklabel.Key] != stack {
			continue
		}
		for t := range snap.TasksOfService(other.ID) {
			isRecent := wallclock.Age(t.CreatedAt, now) < settings.ReadyTimeoutOf(other.Spec.Labels)
			switch cause := statuscode.CauseOf(t); {
			case !t.Wanted(), !isRecent, t.StartAfter.After(t.CreatedAt):
			case cause == cluster.CauseBadResponse, cause == cluster.CauseReadyTimeout:
			case cluster.Before(t.Status.State, swarm.TaskStateRunning):
				return now
			case wallclock.Past(tasktime.Reported(t), now).After(until):
				until = tasktime.Reported(t)
			}
		}
	}
	return until
}
