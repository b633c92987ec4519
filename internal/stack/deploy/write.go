package deploy

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/image/imagepin"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/rollout/converge"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file creates and updates the networks, secrets, configs and services of a stack that has passed its check.
// "Content" stands for a secret or a config.

// createNetworks creates the networks that the stack does not have yet.
func (d *deployment) createNetworks(ctx context.Context) error {
	cl := d.env.Client()
	list, err := cl.NetworkList(ctx, network.ListOptions{Filters: d.filter()})
	if err != nil {
		return fmt.Errorf("cannot list the networks of stack %s: %w", d.name, err)
	}
	existing, created := make(map[string]network.Summary), make(map[string]bool)
	for _, n := range list {
		existing[n.Name] = n
	}
	for _, n := range d.specs.Networks {
		if old, ok := existing[n.Name]; ok {
			d.noteUnchangedNetwork(n, old)
		} else if !created[n.Name] {
			created[n.Name] = true
			fmt.Fprintln(d.env.Out(), "Creating network", n.Name)
			if _, err := cl.NetworkCreate(ctx, n.Name, n.CreateOptions); err != nil {
				return adviseIfNameTaken(fmt.Errorf("failed to create network %s: %w", n.Name, err), "network")
			}
		}
	}
	return nil
}

// adviseIfNameTaken says why a deployment does not use the existing network or service of the same name.
func adviseIfNameTaken(err error, kind string) error {
	if !apierror.NameTaken.Caused(err) && !apierror.ServiceNameTaken.Caused(err) {
		return err
	}
	return advice.Add(err, "Unless another deployment of this stack has just created it, that %s is not part of "+
		"the stack:\nremove it, or use another name in the Compose file.", kind)
}

// noteUnchangedNetwork says so if the files ask for IPv6 on a network that exists without it.
func (d *deployment) noteUnchangedNetwork(n network.CreateRequest, old network.Summary) {
	if n.EnableIPv6 != nil && *n.EnableIPv6 && !old.EnableIPv6 {
		key := d.stack.KeyOf(d.name, "networks", n.Name)
		d.printNewNotes(d.noteAt("ignored: network "+n.Name+" exists without this setting and cannot be changed; "+
			"give the network a new name, or remove the stack first", "networks", key, "enable_ipv6"))
	}
}

// findContent returns the id and version of the secret or config with a name.
func (d *deployment) findContent(ctx context.Context, kind, name string) (id string, v swarm.Version, err error) {
	var found string
	if kind == "secret" {
		var s swarm.Secret
		s, _, err = d.env.Client().SecretInspectWithRaw(ctx, name)
		id, v, found = s.ID, s.Version, s.Spec.Name
	} else {
		var c swarm.Config
		c, _, err = d.env.Client().ConfigInspectWithRaw(ctx, name)
		id, v, found = c.ID, c.Version, c.Spec.Name
	}
	if err == nil && !strings.EqualFold(found, name) { // a name such as "db" may begin the id of another object
		err = errdefs.ErrNotFound
	}
	return id, v, err
}

func (d *deployment) writeSecrets(ctx context.Context) error {
	for _, spec := range d.specs.Secrets {
		if err := writeContent(ctx, d, "secret", spec.Name, spec, d.env.Client().SecretCreate,
			d.env.Client().SecretUpdate); err != nil {
			return err
		}
	}
	return nil
}

func (d *deployment) writeConfigs(ctx context.Context) error {
	for _, spec := range d.specs.Configs {
		if err := writeContent(ctx, d, "config", spec.Name, spec, d.env.Client().ConfigCreate,
			d.env.Client().ConfigUpdate); err != nil {
			return err
		}
	}
	return nil
}

// writeContent creates a secret or config, or updates its content or its labels.
func writeContent[Spec any, Response ~struct{ ID string }](
	ctx context.Context, d *deployment, kind, name string, spec Spec,
	create func(context.Context, Spec) (Response, error),
	update func(context.Context, string, swarm.Version, Spec) error,
) error {
	if req, ok := d.newContent[[2]string{kind, name}]; ok {
		return d.writeNewContent(ctx, kind, name, req)
	}
	id, version, err := d.findContent(ctx, kind, name)
	switch {
	case errdefs.IsNotFound(err):
		fmt.Fprintln(d.env.Out(), "Creating", kind, name)
		created, err := create(ctx, spec)
		if err != nil {
			return fmt.Errorf("failed to create %s %s: %w", kind, name, err)
		}
		id = struct{ ID string }(created).ID
	case err != nil:
		return fmt.Errorf("cannot look up %s %s: %w", kind, name, err)
	default:
		err := update(ctx, id, version, spec)
		if apierror.OnlyLabels.Caused(err) && d.release.id != "" { // another deployment wrote it after the check
			return d.writeNewContent(ctx, kind, name, d.contentOf(kind, name))
		} else if err != nil {
			return fmt.Errorf("failed to update %s %s: %w", kind, name, err)
		}
	}
	d.ids[[2]string{kind, name}] = id
	return nil
}

func (d *deployment) printWarnings(warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintln(d.env.Err(), warning)
	}
}

// writeService creates or updates a service, and returns what it has done.
func (d *deployment) writeService(ctx context.Context, step deployStep) (done converge.Written, err error) {
	spec, c := step.spec, step.spec.TaskTemplate.ContainerSpec
	old, exists := d.deployed[spec.Name]
	done = converge.Written{ID: old.ID, Name: spec.Name}
	if step.releasesPorts {
		what := "published ports that move to another service"
		if !slices.Equal(domain.Claimed(&spec), domain.Claimed(&old.Spec)) {
			what = "domains or ports that another service needs"
		}
		done.Headline = "Updating service " + spec.Name + " first, to free " + what
		return done, d.updateService(ctx, old.ID, spec, swarm.ServiceUpdateOptions{})
	}
	if spec, err = d.withInitLabel(ctx, d.withExposedPorts(spec)); err != nil {
		return done, err
	}
	d.setIDs(c)
	var auth string
	if d.SendAuth {
		if auth, err = d.env.RegistryLogin(c.Image); err != nil {
			return done, fmt.Errorf("cannot read the registry login for image %s: %w", c.Image, err)
		}
	}
	resolve := d.needsLookup(spec)
	if !exists {
		opts := swarm.ServiceCreateOptions{EncodedRegistryAuth: auth, QueryRegistry: resolve}
		created, err := d.env.Client().ServiceCreate(ctx, spec, opts)
		if err != nil {
			return done, adviseIfNameTaken(fmt.Errorf("failed to create service %s: %w", spec.Name, err), "service")
		}
		// As with Docker, a first deployment is silent about a missing digest: no other version of the image runs.
		noDigest := func(warning string) bool { return warning == imagepin.NoDigestWarning(c.Image) }
		d.printWriteWarnings(spec, slices.DeleteFunc(created.Warnings, noDigest))
		done.ID, done.Headline, done.Done = created.ID, "Creating service "+spec.Name, "Created"
		return done, nil
	}
	if d.keepsImage(spec) {
		c.Image = old.Spec.TaskTemplate.ContainerSpec.Image // with its digest
		imagepin.KeepPlatforms(&spec.TaskTemplate, old.Spec.TaskTemplate)
	}
	keepEquivalentValues(&spec, old.Spec)
	opts := swarm.ServiceUpdateOptions{EncodedRegistryAuth: auth, QueryRegistry: resolve}
	// An unchanged service is sent too: that renews its registry credentials, and makes the cluster retry what has
	// failed.
	if err := d.updateService(ctx, old.ID, spec, opts); err != nil {
		return done, err
	}
	now, _, err := d.env.Client().ServiceInspectWithRaw(ctx, old.ID, swarm.ServiceInspectOptions{})
	if err == nil && isUnchanged(old, now) && d.oldNames[spec.Name] == "" { // the wait for the service reports an error
		done.Unchanged, done.Headline = true, "Service "+spec.Name+" is unchanged"
	} else {
		done.Headline, done.Done = fmt.Sprintf("Updating service %s (id: %s)", spec.Name, old.ID), "Updated"
		for _, note := range specs.MovedTagNotes(old.Spec, now.Spec) {
			if d.OverridesPullPolicy {
				note = strings.TrimSuffix(note, specs.PullPolicyHint)
			}
			fmt.Fprintf(d.env.Err(), "Service %s: %s\n", spec.Name, note)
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
		ref.SecretID = d.ids[[2]string{"secret", ref.SecretName}]
	}
	for _, ref := range c.Configs {
		if ref.ConfigID = d.ids[[2]string{"config", ref.ConfigName}]; ref.Runtime != nil {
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
