package objects

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// Rollout returns the input of [outcome.Evaluate] for a service.
func Rollout(snap *cluster.Snapshot, svc *cluster.Service, options outcome.Options, now time.Time) outcome.Rollout {
	r := outcome.Rollout{Options: options, Now: now, Service: svc.Service}
	r.FinalOnly = r.FinalOnly || statuscode.AwaitsTurn(svc.UpdateStatus)
	if svc.Spec.Mode.Global != nil {
		r.Service.ServiceStatus = ServiceStatus(snap, svc)
	}
	for t := range snap.TasksOfService(svc.ID) {
		if IsUpToDate(snap, svc, t) {
			r.Tasks = append(r.Tasks, t)
			r.Migrating = r.Migrating || outcome.Migrating(snap, svc, t, now)
		}
	}
	r.Dependencies = outcome.CrashRuleOf(snap, svc, now).Dependencies
	if c := snap.Cluster(); c != nil {
		r.HistoryLimit = c.Spec.Orchestration.TaskHistoryRetentionLimit
	}
	return r
}
