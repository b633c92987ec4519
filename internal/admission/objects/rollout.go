package objects

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// Rollout collects from a snapshot what [outcome.Evaluate] needs to decide whether a service's rollout is progressing,
// has succeeded or has failed. While the update waits for another member of a replicated store, such as etcd, it has no
// task yet but is not stuck, so only final failures count.
func Rollout(snap *cluster.Snapshot, svc *cluster.Service, options outcome.Options, now time.Time) outcome.Rollout {
	r := outcome.Rollout{Options: options, Now: now, Service: svc.Service}
	r.FinalOnly = r.FinalOnly || statuscode.AwaitsTurn(svc.UpdateStatus)
	if svc.Spec.Mode.Global != nil {
		r.Service.ServiceStatus = ServiceStatus(snap, svc)
	}
	for t := range snap.TasksOfService(svc.ID) {
		n := snap.Node(t.NodeID)
		isDown := n == nil || n.Status.State == swarm.NodeStateDown
		shouldStop := t.Live() && !t.Wanted()
		if isDown && shouldStop {
			r.Lost = append(r.Lost, t.Task)
		}
		if IsUpToDate(snap, svc, t) {
			r.Tasks = append(r.Tasks, t)
			r.Migrating = r.Migrating || outcome.Migrating(snap, svc, t, now)
			r.ExitOverdue = r.ExitOverdue || outcome.ExitOverdue(snap, svc, t, now)
		} else if t.Status.State == swarm.TaskStateRunning {
			r.Outdated = append(r.Outdated, t)
		} else if t.Status.State == swarm.TaskStateShutdown {
			r.Stopped = append(r.Stopped, t)
		}
	}
	if slices.ContainsFunc(r.Tasks, func(t *cluster.Task) bool { return t.Status.State == swarm.TaskStatePending }) {
		for t := range snap.Tasks() {
			if t.DesiredState == swarm.TaskStateRemove && snap.Service(t.ServiceID) == nil {
				r.Stopped = append(r.Stopped, t)
			}
		}
	}
	r.Dependencies = outcome.CrashRuleOf(snap, svc, now).Dependencies
	if c := snap.Cluster(); c != nil {
		r.HistoryLimit = c.Spec.Orchestration.TaskHistoryRetentionLimit
	}
	return r
}
