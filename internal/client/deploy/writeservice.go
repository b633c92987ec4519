package deploy

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file creates or updates one service.

// writeService creates or updates a service, and returns what it has done.
func (d *deployment) writeService(ctx context.Context, step deployStep) (done converge.Written, err error) {
	spec, c := step.spec, step.spec.TaskTemplate.ContainerSpec
	old := step.old
	done = converge.Written{ID: old.ID, Name: spec.Name}
	if step.releasesPorts {
		what := "published ports that move to another service"
		if !slices.Equal(domain.Claimed(&spec), domain.Claimed(&old.Spec)) {
			what = "domains or ports that another service needs"
		}
		done.Headline = "Updating service " + spec.Name + " first, to free " + what
		ctx = daemonclient.WithHeader(ctx, api.HeaderStoredSpec, "true")
		return done, d.updateService(ctx, old.ID, spec, swarm.ServiceUpdateOptions{})
	}
	d.setIDs(c)
	var auth string
	if d.SendAuth {
		if auth, err = d.env.RegistryLogin(c.Image); err != nil {
			return done, fmt.Errorf("cannot read the registry login for image %s: %w", c.Image, err)
		}
	}
	if old.ID == "" {
		opts := swarm.ServiceCreateOptions{EncodedRegistryAuth: auth, QueryRegistry: step.resolvesImage}
		created, err := d.env.Client().ServiceCreate(ctx, spec, opts)
		if err != nil {
			return done, adviseIfNameTaken(fmt.Errorf("failed to create service %s: %w", spec.Name, err), "service")
		}
		// As with Docker, a first deployment is silent about a missing digest: no other version of the image runs.
		noDigest := func(warning string) bool { return warning == imageref.NoDigestWarning(c.Image) }
		d.printWriteWarnings(spec, slices.DeleteFunc(created.Warnings, noDigest))
		done.ID, done.Headline, done.Done = created.ID, "Creating service "+spec.Name, "Created"
		return done, nil
	}
	keepEquivalentValues(&spec, old.Spec) // it compares the ids of secrets and configs, so it cannot be planned
	opts := swarm.ServiceUpdateOptions{EncodedRegistryAuth: auth, QueryRegistry: step.resolvesImage}
	// An unchanged service is sent too: that renews its registry credentials, and makes the cluster retry what has
	// failed.
	if err := d.updateService(ctx, old.ID, spec, opts); err != nil {
		return done, err
	}
	now, _, err := d.env.Client().ServiceInspectWithRaw(ctx, old.ID, swarm.ServiceInspectOptions{})
	if err == nil && isUnchanged(old, now) && !step.isRenamed { // the wait for the service reports an error
		done.Unchanged, done.Headline = true, "Service "+spec.Name+" is unchanged"
	} else {
		done.Headline, done.Done = fmt.Sprintf("Updating service %s (id: %s)", spec.Name, old.ID), "Updated"
		if tag := specs.MovedTag(old.Spec, now.Spec); tag != "" {
			d.warnOnce("Tag " + tag + " has a new image")
		}
	}
	return done, nil
}

// isUnchanged reports whether an update has neither changed a service, nor retried it, nor run it as a job.
// Only the daemon can tell, because it adds defaults and replaces names by ids.
func isUnchanged(old, now swarm.Service) bool {
	u := cmp.Or(old.UpdateStatus, &swarm.UpdateStatus{})
	none := &swarm.JobStatus{}
	old.Spec, now.Spec = specs.WithoutDerivedLabels(old.Spec), specs.WithoutDerivedLabels(now.Spec)
	return reflect.DeepEqual(autoscale.Declared(old.Spec), autoscale.Declared(now.Spec)) && !outcome.IsUpdating(now) &&
		u.State != swarm.UpdateStatePaused && u.State != swarm.UpdateStateRollbackPaused &&
		cmp.Or(old.JobStatus, none).JobIteration == cmp.Or(now.JobStatus, none).JobIteration
}

// setIDs replaces the names that stand in for the ids of secrets and configs.
func (d *deployment) setIDs(c *swarm.ContainerSpec) {
	for _, ref := range c.Secrets {
		ref.SecretID = d.objects[objectName{"secret", ref.SecretName}].id
	}
	for _, ref := range c.Configs {
		if ref.ConfigID = d.objects[objectName{"config", ref.ConfigName}].id; ref.Runtime != nil {
			c.Privileges.CredentialSpec.Config = ref.ConfigID
		}
	}
}

// updateService replaces the specification of a service. It tries again if the cluster has changed the service in
// between, as it does after a step that has released ports.
func (d *deployment) updateService(
	ctx context.Context, id string, spec swarm.ServiceSpec, opts swarm.ServiceUpdateOptions,
) error {
	const maxAttempts = 10
	for attempt := 1; ; attempt++ {
		current, _, err := d.env.Client().ServiceInspectWithRaw(ctx, id, swarm.ServiceInspectOptions{})
		if errdefs.IsNotFound(err) {
			err = converge.ErrRemoved
		}
		if err != nil {
			return fmt.Errorf("cannot look up service %s: %w", spec.Name, err)
		}
		spec.TaskTemplate.ForceUpdate = current.Spec.TaskTemplate.ForceUpdate // another value would replace the tasks
		response, err := d.env.Client().ServiceUpdate(ctx, id, current.Version, spec, opts)
		if err == nil {
			d.printWriteWarnings(spec, response.Warnings)
			return nil
		}
		if attempt == maxAttempts || !advice.OutOfSequence(err) {
			return fmt.Errorf("failed to update service %s: %w", spec.Name, err)
		}
	}
}
