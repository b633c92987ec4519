package specs

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file starts, changes and ends the canary of a service (cluster/canary.go).

// CanaryRequest is what an update asks of a service's canary. The zero value leaves it as it is, so that neither
// scaling nor a client that knows no canaries finishes one by accident.
type CanaryRequest struct {
	// IsSet is true if Replicas counts. Then 0 finishes a canary.
	IsSet    bool
	Replicas int
	// InRelease is set for a deployment, which also sends the services that it does not change.
	InRelease bool
}

// SetCanary completes [Update] and [Redeploy] for an update from old to svc, or refuses it.
func SetCanary(snap *cluster.Snapshot, svc, old *cluster.Service, req CanaryRequest, now time.Time) error {
	stable := old.Stable()
	isNewVersion := !sameTasks(stable.Spec, svc.Spec)
	asksForAll := req.IsSet && req.Replicas == 0
	mayFinish := req.InRelease || sameTasks(old.Spec, svc.Spec)
	switch {
	case asksForAll && mayFinish:
		svc.CanarySlots = nil
		return nil
	case req.Replicas == 0: // an unrelated change, as of a limit, would spread the rest of the canary's spec
		return checkKeepsCanary(svc, old)
	case !old.HasCanary() && isUnfinished(snap, old):
		return noCanary(svc, "its last update is unfinished, so there is no stable version; "+
			"finish that update or roll it back first")
	case !isNewVersion && req.InRelease:
		svc.CanarySlots = nil
		return nil
	case !isNewVersion:
		return noCanary(svc, "the update has no new version; add a change such as --image")
	}
	if why := whyIndivisible(snap, svc, stable, req.Replicas); why != "" {
		return noCanary(svc, why)
	}
	if err := snap.CheckFeature(cluster.FeatureCanary); err != nil {
		return apierror.Conflict("%v", err)
	}
	svc.PreviousSpec, svc.PreviousSpecVersion = &stable.Spec, stable.SpecVersion
	svc.PreviousRegistryAuth = stable.RegistryAuth
	KeepNameOnRollback(svc)
	svc.CanarySlots = canarySlots(snap, old, req.Replicas)
	hasWork := !sameTasks(old.Spec, svc.Spec) || !slices.Equal(old.CanarySlots, svc.CanarySlots)
	if svc.UpdateStatus == nil && hasWork { // without a status, clients would take the canary for complete
		svc.UpdateStatus = &swarm.UpdateStatus{
			State: swarm.UpdateStateUpdating, StartedAt: &now, Message: statuscode.InProgress.Text("update"),
		}
	}
	return nil
}

// ForgetCanary completes the rollback of a canary. A second rollback must not give its version to all replicas.
func ForgetCanary(svc *cluster.Service) {
	svc.CanarySlots, svc.PreviousSpec, svc.PreviousSpecVersion, svc.PreviousRegistryAuth = nil, nil, swarm.Version{}, ""
}

func noCanary(svc *cluster.Service, why string) error {
	return apierror.Conflict("service %s cannot have a canary: %s", svc.Spec.Name, why)
}

// checkKeepsCanary refuses an update that does not mention the canary, and would change one of its versions.
func checkKeepsCanary(svc, old *cluster.Service) error {
	if !old.HasCanary() {
		return nil
	}
	what := ""
	switch n := len(old.CanarySlots); {
	case !sameTasks(old.Spec, svc.Spec), settings.RoutingDiffers(old.Spec.Labels, svc.Spec.Labels):
		what = "this update would change its version, which takes --canary"
	case settings.Replicas(&svc.Spec) <= n && !outcome.IsStopped(&svc.Spec):
		what = "needs more than " + humanize.Count(n, "replica") + " for that"
	default:
		return nil
	}
	return apierror.Conflict("service %s has a canary, and %s; to end the canary, finish it with "+
		"'miniswarm service update %[1]s', or cancel it with 'miniswarm service rollback %[1]s'", svc.Spec.Name, what)
}

// whyIndivisible returns why n replicas cannot run svc while the others run stable, or "".
func whyIndivisible(snap *cluster.Snapshot, svc, stable *cluster.Service, n int) string {
	switch replicas := settings.Replicas(&svc.Spec); {
	case jobs.Is(svc.Spec.Mode), outcome.IsMigration(snap, stable):
		return "it is a migration or a job, and its results would apply to both versions"
	case len(members.Find(snap.Services())[svc.ID]) > 0:
		return "it is a member of a replicated store"
	case svc.Spec.Mode.Replicated == nil:
		return "it is a global service"
	case replicas <= n:
		return "it has " + humanize.Count(replicas, "replica") + ", so none would keep the current version; scale it up first"
	case !sameAddresses(stable.Spec, svc.Spec):
		return "its ports, domains or networks change, and all replicas share those; release that change on its own"
	case orchestrator.BindingVolume(stable) != orchestrator.BindingVolume(svc):
		return "its volumes change, and they decide where all replicas run; release that change on its own"
	}
	return ""
}

// canarySlots returns n slots: those of the present canary, then those that have a task, and then free ones.
func canarySlots(snap *cluster.Snapshot, svc *cluster.Service, n int) []int {
	slots := slices.Clone(svc.CanarySlots[:min(n, len(svc.CanarySlots))])
	add := func(slot int) {
		if len(slots) < n && !slices.Contains(slots, slot) {
			slots = append(slots, slot)
		}
	}
	for t := range snap.TasksOfService(svc.ID) {
		if t.Wanted() {
			add(t.Slot)
		}
	}
	for slot := 1; len(slots) < n; slot++ {
		add(slot)
	}
	return slots
}

// sameTasks reports whether the replicas of one spec can stay for the other.
func sameTasks(a, b swarm.ServiceSpec) bool {
	return SameMeaning(swarm.ServiceSpec{TaskTemplate: a.TaskTemplate, EndpointSpec: a.EndpointSpec},
		swarm.ServiceSpec{TaskTemplate: b.TaskTemplate, EndpointSpec: b.EndpointSpec})
}

// sameAddresses reports whether clients reach the replicas of two specs in the same ways.
func sameAddresses(a, b swarm.ServiceSpec) bool {
	a.TaskTemplate = swarm.TaskSpec{Networks: a.TaskTemplate.Networks}
	b.TaskTemplate = swarm.TaskSpec{Networks: b.TaskTemplate.Networks}
	return sameTasks(a, b) && !settings.RoutingDiffers(a.Labels, b.Labels)
}

// ShownUpdateStatus returns the status of a service's update for Docker's API, which knows no canaries. One whose
// replicas have been updated appears as a pause.
func ShownUpdateStatus(svc *cluster.Service) *swarm.UpdateStatus {
	if !svc.HasCanary() || outcome.IsUpdating(svc.Service) || outcome.IsPaused(svc.UpdateStatus) {
		return svc.UpdateStatus
	}
	return &swarm.UpdateStatus{
		State: swarm.UpdateStatePaused, StartedAt: cmp.Or(svc.UpdateStatus, &swarm.UpdateStatus{}).StartedAt,
		Message: statuscode.Canary.Text(len(svc.CanarySlots), settings.Replicas(&svc.Spec)),
	}
}
