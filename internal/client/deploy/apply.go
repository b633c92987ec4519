package deploy

import (
	"context"
	"errors"
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/client/converge"
)

// apply makes the changes of a plan.
func (d *deployment) apply(ctx context.Context, p plan) error {
	d.release.edits.withheld = append(d.release.edits.withheld, p.withheld...)
	if err := d.takeOver(ctx, p); err != nil {
		return err
	}
	if err := d.writeObjects(ctx, p); err != nil {
		return advisePartialDeploy(err, d.DryRun)
	}
	if !d.DryRun && !d.Detach {
		return d.rollOut(ctx, p.services)
	}
	if err := d.writeAll(ctx, p.services); err != nil || !d.DryRun {
		return err
	}
	table, err := d.env.PrintPlan(ctx, new(beginRequest(d)), d.unbuilt...)
	d.release.outcome.Table = table
	return err
}

// writeObjects makes the changes that precede those of the services.
func (d *deployment) writeObjects(ctx context.Context, p plan) error {
	cl := d.env.Client()
	for _, old := range p.removed {
		fmt.Fprintln(d.env.Out(), "Removing service", old.Spec.Name)
		if err := cl.ServiceRemove(ctx, old.ID); err != nil {
			return fmt.Errorf("cannot remove service %s: %w", old.Spec.Name, err)
		}
	}
	for _, n := range p.networks {
		fmt.Fprintln(d.env.Out(), "Creating network", n.Name)
		if _, err := cl.NetworkCreate(ctx, n.Name, n.CreateOptions); err != nil {
			return adviseIfNameTaken(fmt.Errorf("failed to create network %s: %w", n.Name, err), "network")
		}
	}
	for _, step := range p.secrets {
		if err := writeContent(ctx, d, step, cl.SecretCreate, cl.SecretUpdate); err != nil {
			return err
		}
	}
	for _, step := range p.configs {
		if err := writeContent(ctx, d, step, cl.ConfigCreate, cl.ConfigUpdate); err != nil {
			return err
		}
	}
	return nil
}

// writeContent writes a secret or config, and records its id for the services.
func writeContent[Spec any, Response ~struct{ ID string }](
	ctx context.Context, d *deployment, step contentStep[Spec],
	create func(context.Context, Spec) (Response, error),
	update func(context.Context, string, swarm.Version, Spec) error,
) error {
	if step.hasNewContent {
		return d.writeNewContent(ctx, step.kind, step.name)
	}
	if step.stored.id == "" {
		fmt.Fprintln(d.env.Out(), "Creating", step.kind, step.name)
		created, err := create(ctx, step.spec)
		if err != nil {
			return fmt.Errorf("failed to create %s %s: %w", step.kind, step.name, err)
		}
		d.objects[step.objectName] = storedObject{id: struct{ ID string }(created).ID}
		return nil
	}
	switch err := update(ctx, step.stored.id, step.stored.version, step.spec); {
	case apierror.OnlyLabels.Caused(err) && d.release.id != "": // another deployment wrote it after the check
		return d.writeNewContent(ctx, step.kind, step.name)
	case err != nil:
		return fmt.Errorf("failed to update %s %s: %w", step.kind, step.name, err)
	}
	return nil
}

// advisePartialDeploy adds to the error of a failed write what has become of the stack.
func advisePartialDeploy(err error, dry bool) error {
	if dry {
		return err
	}
	step := "Fix the cause and deploy again."
	switch {
	case errors.Is(err, converge.ErrRemoved):
		step = "To recreate the service, deploy again."
	case advice.ManagersTimedOut(err):
		step = "Run 'miniswarm doctor', then deploy again:\nthe command checks what already exists and does the rest."
	}
	return advice.Add(err, "The deployment stopped here; earlier changes are kept. %s", step)
}

// adviseIfNameTaken says why a deployment does not use the existing network or service of the same name.
func adviseIfNameTaken(err error, kind string) error {
	if !apierror.NameTaken.Caused(err) && !apierror.ServiceNameTaken.Caused(err) {
		return err
	}
	return advice.Add(err, "Unless another deployment of this stack has just created it, that %s is not part of "+
		"the stack:\nremove it, or use another name in the Compose file.", kind)
}
