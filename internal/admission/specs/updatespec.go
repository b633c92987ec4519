package specs

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file applies an update or a rollback to a service: it sets the current and previous spec, and the update status.
// The previous spec is the target of a rollback, so most rules here keep it at the last version that worked. A domain
// check probes a stack's domains after an update, and may still fail it (package domaincheck).

// ModeName returns the name that Docker's filters have for a service mode.
func ModeName(m swarm.ServiceMode) string {
	switch {
	case m.Global != nil:
		return "global"
	case m.ReplicatedJob != nil:
		return "replicated-job"
	case m.GlobalJob != nil:
		return "global-job"
	}
	return "replicated"
}

// CheckNewName refuses the name of a service that exists.
func CheckNewName(snap *cluster.Snapshot, name string) error {
	if snap.ServiceNamed(name) != nil {
		return apierror.ServiceNameTaken.Mark(
			httpapi.AlreadyExistsf("name conflicts with an existing object: service %s already exists", name))
	}
	return nil
}

// CheckImmutable refuses to change a service's mode, or its name unless [MayRename] allows that.
func CheckImmutable(snap *cluster.Snapshot, svc *cluster.Service, spec swarm.ServiceSpec) error {
	if svc.Spec.Name != spec.Name && !MayRename(&svc.Spec, &spec) {
		return httpapi.Unimplementedf("renaming services is not supported")
	}
	if ModeName(svc.Spec.Mode) != ModeName(spec.Mode) {
		return apierror.ModeChange.Mark(httpapi.Unimplementedf("service mode change is not allowed"))
	}
	if other := snap.ServiceNamed(spec.Name); other != nil && other.ID != svc.ID {
		return CheckNewName(snap, spec.Name)
	}
	return nil
}

// Credentials are the registry credentials that come with an update.
type Credentials struct {
	// Auth is empty if the service keeps credentials that are stored.
	Auth string
	// From says which stored credentials the service keeps: those of its current or of its previous specification.
	From string
}

// Update replaces the service's specification. The present one becomes the previous one, to which a rollback returns.
// The spec version is the object version that the request is based on.
//
// An update that changes nothing keeps the previous specification, so that a rollback still has an effect.
func Update(svc *cluster.Service, spec swarm.ServiceSpec, version uint64, creds Credentials) error {
	keepHiddenNameservers(&spec, svc.Spec)
	spec = settings.KeepScaled(spec, &svc.Spec)
	spec.Labels = hostdata.AfterUpdate(&spec, svc.Spec.Labels)
	auth := creds.Auth
	if auth == "" {
		switch creds.From {
		case swarm.RegistryAuthFromPreviousSpec:
			if svc.PreviousSpec == nil {
				return apierror.NoPreviousSpec.Mark(
					apierror.New(http.StatusInternalServerError, "service does not have a previous spec"))
			}
			auth = svc.PreviousRegistryAuth
		default:
			auth = svc.RegistryAuth
		}
	}
	if !SameMeaning(svc.Spec, spec) {
		previous := svc.Spec
		svc.PreviousSpec, svc.PreviousSpecVersion = &previous, svc.SpecVersion
		svc.PreviousRegistryAuth = svc.RegistryAuth
	}
	if !sameJSON(svc.Spec, spec) { // an empty list in place of a missing one would replace the tasks
		svc.Spec = spec
	}
	svc.RegistryAuth = auth
	svc.SpecVersion.Index = version
	svc.UpdateStatus = nil
	return nil
}

// Redeploy applies the side effects of an update from old to svc. Replicas that are no longer restarted get a new task,
// unless the service is only scaled. The status says so at once, so that no client takes their failure for the result
// of this update. A specification that has never worked does not become the previous one, unless the update rolls back
// automatically: a rollback must return to one that works, and must have an effect.
func Redeploy(snap *cluster.Snapshot, svc, old *cluster.Service, now time.Time) {
	state, unready := updateState(old), readiness.FailedAlone(snap, old)
	// New labels, such as more time for a replica to become ready, are for the update that is under way.
	relabeled := state == swarm.UpdateStateUpdating && svc.RegistryAuth == old.RegistryAuth &&
		!maps.Equal(svc.Spec.Labels, old.Spec.Labels) && sameButLabels(svc.Spec, old.Spec)
	was, is := replicas(old.Spec), replicas(svc.Spec)
	keepsUnproven := sameTasks(old.Spec, svc.Spec) && isUnproven(snap, old) // as in scaling
	if old.PreviousSpec != nil && !SameMeaning(autoscale.Declared(*old.PreviousSpec), autoscale.Declared(svc.Spec)) &&
		(keepsUnproven || unready || old.HasCanary() || orchestrator.NeverWorked(snap, old, now)) {
		previous := *old.PreviousSpec
		if keepsUnproven && was != is && is > 0 && replicas(previous) > 0 {
			previous.Mode = svc.Spec.Mode // a rollback is to undo the version, and the load still needs these replicas
		}
		svc.PreviousSpec, svc.PreviousSpecVersion = &previous, old.PreviousSpecVersion
		svc.PreviousRegistryAuth = old.PreviousRegistryAuth
	}
	resumes := ResumesWithNewVersion(snap, old, svc.Spec)
	if changedWhileStopped(snap, old) && !SameMeaning(old.Spec, svc.Spec) {
		// That version has never run, so a rollback skips it.
		previous := *old.PreviousSpec
		previous.Mode = old.Spec.Mode
		svc.PreviousSpec, svc.PreviousSpecVersion = &previous, old.PreviousSpecVersion
		svc.PreviousRegistryAuth = old.PreviousRegistryAuth
	}
	KeepNameOnRollback(svc)
	paused := outcome.IsPaused(old.UpdateStatus)
	switch {
	case repeatsErrorRateFailure(svc, old), relabeled, unready && checksAsBefore(svc.Spec, old.Spec):
		svc.UpdateStatus = old.UpdateStatus
	case was != is && sameButReplicas(old.Spec, svc.Spec) && !resumes:
		// An update that began anew would forget its failures, and go on with the healthy replicas.
		if isOpen := paused || state == swarm.UpdateStateUpdating; isOpen && 0 < is {
			svc.UpdateStatus = old.UpdateStatus
		}
	case orchestrator.NeedsRetry(snap, svc, paused), resumes:
		svc.UpdateStatus = &swarm.UpdateStatus{
			State: swarm.UpdateStateUpdating, StartedAt: &now, Message: "update in progress",
		}
	case state == swarm.UpdateStateUpdating && svc.RegistryAuth == old.RegistryAuth && sameJSON(old.Spec, svc.Spec):
		// The update goes on, and still counts the failures of the tasks that it has created.
		svc.SpecVersion, svc.UpdateStatus = old.SpecVersion, old.UpdateStatus
	}
}

// isUnfinished reports whether the last update or rollback of a service has yet to reach all replicas.
func isUnfinished(snap *cluster.Snapshot, svc *cluster.Service) bool {
	if svc.UpdateStatus != nil {
		return outcome.IsUpdating(svc.Service) || outcome.IsPaused(svc.UpdateStatus)
	}
	for t := range snap.TasksOfService(svc.ID) { // the orchestrator may not have begun
		if t.Wanted() && readiness.IsOutdated(t, svc) {
			return true
		}
	}
	return false
}

// isUnproven reports whether the last update of a service, which was no rollback, may yet fail or has failed.
func isUnproven(snap *cluster.Snapshot, svc *cluster.Service) bool {
	if strings.HasPrefix(string(updateState(svc)), "rollback_") {
		return false
	}
	awaitsCheck := svc.DomainCheck != nil && !svc.DomainCheck.Failed
	return awaitsCheck || isUnfinished(snap, svc)
}

// ResumesWithNewVersion reports whether an update has new tasks to evaluate, although it has none to replace. The
// version may also have changed earlier, while the service had 0 replicas.
func ResumesWithNewVersion(snap *cluster.Snapshot, old *cluster.Service, next swarm.ServiceSpec) bool {
	resumes := outcome.IsStopped(&old.Spec) && !outcome.IsStopped(&next)
	if !resumes || keepsSwarmSemantics(snap, next) {
		return false
	}
	return !sameVersion(old.Spec, next) || changedWhileStopped(snap, old)
}

// keepsSwarmSemantics reports whether a service has neither a domain nor a release.
func keepsSwarmSemantics(snap *cluster.Snapshot, spec swarm.ServiceSpec) bool {
	return !cluster.HasDomain(spec.Labels) && outcome.NewestRelease(snap, spec.Labels[cluster.LabelStack]).ID == ""
}

// changedWhileStopped reports whether a service has a new version, but has had no replica to check it.
func changedWhileStopped(snap *cluster.Snapshot, svc *cluster.Service) bool {
	if !outcome.IsStopped(&svc.Spec) || svc.PreviousSpec == nil || keepsSwarmSemantics(snap, svc.Spec) {
		return false
	}
	if outcome.IsStep(snap, svc) { // tools such as swarm-cronjob scale it up for each run, which may fail
		return false
	}
	state := updateState(svc)
	wentBack := state == swarm.UpdateStateRollbackStarted || state == swarm.UpdateStateRollbackCompleted
	return !wentBack && !sameVersion(*svc.PreviousSpec, svc.Spec)
}

// sameVersion reports whether two specs have the same tasks and domains, apart from a forced restart.
func sameVersion(a, b swarm.ServiceSpec) bool {
	if settings.RoutingDiffers(a.Labels, b.Labels) {
		return false
	}
	a.TaskTemplate.ForceUpdate = b.TaskTemplate.ForceUpdate
	return SameMeaning(swarm.ServiceSpec{TaskTemplate: a.TaskTemplate}, swarm.ServiceSpec{TaskTemplate: b.TaskTemplate})
}

func updateState(svc *cluster.Service) swarm.UpdateState {
	if svc.UpdateStatus == nil {
		return ""
	}
	return svc.UpdateStatus.State
}

func replicas(spec swarm.ServiceSpec) uint64 {
	if r := spec.Mode.Replicated; r != nil && r.Replicas != nil {
		return *r.Replicas
	}
	return 0
}

func sameButReplicas(a, b swarm.ServiceSpec) bool {
	a.Mode.Replicated = b.Mode.Replicated
	return SameMeaning(a, b)
}

// checksAsBefore reports whether spec differs from old at most in labels, keeps its domains, and has readiness checks
// on. A longer ready timeout comes too late for the existing replicas.
func checksAsBefore(spec, old swarm.ServiceSpec) bool {
	return sameButLabels(spec, old) && !settings.RoutingDiffers(old.Labels, spec.Labels) &&
		settings.ReadyTimeoutOf(spec.Labels) > 0
}

func sameButLabels(a, b swarm.ServiceSpec) bool {
	a.Labels = b.Labels
	return SameMeaning(a, b)
}

// SameMeaning reports whether two specifications differ at most in what clients add by themselves: defaults, the
// platforms of the image, which they send only if they have asked the registry, and derived labels.
func SameMeaning(a, b swarm.ServiceSpec) bool {
	plain := func(spec swarm.ServiceSpec) swarm.ServiceSpec {
		spec = WithoutDerivedLabels(WithDefaults(spec))
		placement := *spec.TaskTemplate.Placement
		placement.Platforms, spec.TaskTemplate.Placement = nil, &placement
		return spec
	}
	return sameJSON(plain(a), plain(b))
}

// derivedLabels are those that a deployment computes from the Compose files. They differ between versions.
var derivedLabels = []string{
	readiness.LabelExpose, cluster.LabelMaybeInit, cluster.LabelPlacementGroup, volumeplace.LabelLinked,
	volumeplace.LabelSharers, cluster.LabelHostData, replicadata.LabelHostname, nodenetwork.LabelPeers,
}

// WithoutDerivedLabels returns a spec for comparisons in which an upgrade must not count as a change.
func WithoutDerivedLabels(spec swarm.ServiceSpec) swarm.ServiceSpec {
	labels := make(map[string]string)
	for key, value := range spec.Labels {
		if !slices.Contains(derivedLabels, key) {
			labels[key] = value
		}
	}
	spec.Labels = labels
	return spec
}

// sameJSON compares specifications in the form that clients read and send back.
func sameJSON(a, b swarm.ServiceSpec) bool {
	first, err := json.Marshal(a)
	if err != nil {
		return false
	}
	second, err := json.Marshal(b)
	return err == nil && bytes.Equal(first, second)
}

// RollBack exchanges the service's current and previous specification. A second rollback exchanges them again.
func RollBack(svc *cluster.Service) error {
	if svc.PreviousSpec == nil {
		return apierror.NoPreviousSpec.Mark(
			httpapi.FailedPreconditionf("service %s does not have a previous spec", svc.ID))
	}
	hadCanary := svc.HasCanary()
	orchestrator.RestorePreviousSpec(svc)
	if hadCanary {
		ForgetCanary(svc)
	}
	if jobs.Is(svc.Spec.Mode) {
		svc.UpdateStatus = nil // a job runs again; there is no rollback that could complete
		return nil
	}
	svc.UpdateStatus = &swarm.UpdateStatus{
		State:   swarm.UpdateStateRollbackStarted,
		Message: "manually requested rollback",
	}
	return nil
}
