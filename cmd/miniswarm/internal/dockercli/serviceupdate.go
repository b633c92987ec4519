package dockercli

import (
	"context"
	"encoding/json"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// A service update is rejected as "out of sequence" if the service has changed since the command read it. This file
// makes recordingClient, the wrapper of Docker's API client, remember what was read, so that it can retry when that is
// safe.

// serviceUpdateAttempts limits how often the update of a service is tried.
const serviceUpdateAttempts = 4

// inspectedService is a service as a command has read it.
type inspectedService struct {
	version swarm.Version
	options swarm.ServiceInspectOptions
	basis   string         // see updateBasis
	task    swarm.TaskSpec // see imageAndForce
	domains []cluster.Domain

	replicas int
}

// updateBasis returns the parts of a service on which a command may have based its update, in a comparable form.
func updateBasis(s swarm.Service) string {
	paused := s.UpdateStatus != nil && s.UpdateStatus.State == swarm.UpdateStatePaused
	text, _ := json.Marshal([]any{autoscale.Declared(s.Spec), s.PreviousSpec, paused}) // they were read from JSON
	return string(text)
}

// ServiceInspectWithRaw remembers the service for updateService.
func (r *recordingClient) ServiceInspectWithRaw(
	ctx context.Context, id string, opts swarm.ServiceInspectOptions,
) (swarm.Service, []byte, error) {
	s, raw, err := r.APIClient.ServiceInspectWithRaw(ctx, id, opts)
	if err == nil {
		r.rememberDomains(&s)
		r.inspected.Store(s.ID, inspectedService{
			s.Version, opts, updateBasis(s), imageAndForce(s.Spec.TaskTemplate), domain.Of(&s.Spec),
			settings.Replicas(&s.Spec),
		})
	}
	return s, raw, err
}

// imageAndForce returns a copy of the image, the platforms and ForceUpdate. It is a copy because Docker's commands edit
// the spec that they have read.
func imageAndForce(t swarm.TaskSpec) swarm.TaskSpec {
	kept := swarm.TaskSpec{ForceUpdate: t.ForceUpdate}
	if t.ContainerSpec != nil {
		kept.ContainerSpec = &swarm.ContainerSpec{Image: t.ContainerSpec.Image}
	}
	if t.Placement != nil {
		kept.Placement = &swarm.Placement{Platforms: t.Placement.Platforms}
	}
	return kept
}

// lastRead returns a service as the command has read it, if it has.
func (r *recordingClient) lastRead(id string) (inspectedService, bool) {
	stored, _ := r.inspected.Load(id)
	read, known := stored.(inspectedService)
	return read, known
}

// updateService tries again if only the leader has changed the service since the command read it, for example to mark
// the last update as completed. It never overwrites the change of somebody else.
func (r *recordingClient) updateService(
	ctx context.Context, id string, version swarm.Version, spec swarm.ServiceSpec, opts swarm.ServiceUpdateOptions,
) (swarm.ServiceUpdateResponse, error) {
	read, known := r.lastRead(id)
	if err := r.domainFlags.check(read.domains); err != nil {
		return swarm.ServiceUpdateResponse{}, err
	}
	resp, err := r.APIClient.ServiceUpdate(ctx, id, version, spec, opts)
	for range serviceUpdateAttempts - 1 {
		if !advice.OutOfSequence(err) || !known || read.version != version {
			break
		}
		now, _, inspectErr := r.APIClient.ServiceInspectWithRaw(ctx, id, read.options)
		if inspectErr != nil || updateBasis(now) != read.basis {
			break
		}
		resp, err = r.APIClient.ServiceUpdate(ctx, id, now.Version, spec, opts)
	}
	return resp, err
}
