package objects

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// Rollout returns the input of [outcome.Evaluate] for a service.
func Rollout(snap *cluster.Snapshot, svc *cluster.Service, options outcome.Options, now time.Time) outcome.Rollout {
	r := outcome.Rollout{Options: options, Now: now, Service: svc.Service}
	r.Patient = r.Patient || statuscode.AwaitsTurn(svc.UpdateStatus)
	if svc.Spec.Mode.Global != nil {
		r.Service.ServiceStatus = ServiceStatus(snap, svc)
	}
	for t := range snap.TasksOfService(svc.ID) {
		if IsUpToDate(snap, svc, t) {
			r.Tasks = append(r.Tasks, withLeaderTime(t))
		}
	}
	if svc.Spec.Labels[stacklabel.Key] != "" {
		r.Peers = func() []swarm.Task { return peersOf(snap, svc, now) }
	}
	return r
}

func withLeaderTime(t *cluster.Task) swarm.Task {
	view := t.Task
	view.Status.Timestamp = tasktime.Reported(t)
	return view
}

// peersOf returns the tasks of the other services of a stack. At its first start, a database runs before it listens, so
// for a while such a task counts as starting.
func peersOf(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) (peers []swarm.Task) {
	for other := range snap.Services() {
		if other.ID == svc.ID || other.Spec.Labels[stacklabel.Key] != svc.Spec.Labels[stacklabel.Key] {
			continue
		}
		for t := range snap.TasksOfService(other.ID) {
			view := withLeaderTime(t)
			if t.Running() && statuscode.CauseOf(t) == cluster.CauseNotListening &&
				wallclock.Age(view.Status.Timestamp, now) < tasktime.SlowStart {
				view.Status.State = swarm.TaskStateStarting
			}
			peers = append(peers, view)
		}
	}
	return peers
}
