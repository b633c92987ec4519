package deploy

import (
	"context"
	"errors"
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// checkExternal returns an error for each network, secret and config that the stack declares as external and that
// does not exist, and for each network that exists more open than declared. It runs before anything is created.
func (d *deployment) checkExternal(ctx context.Context) error {
	known := make(map[[2]string]bool) // by kind and name
	for _, n := range d.specs.Networks {
		known[[2]string{"network", n.Name}] = true
	}
	for _, s := range d.specs.Secrets {
		known[[2]string{"secret", s.Name}] = true
	}
	for _, c := range d.specs.Configs {
		known[[2]string{"config", c.Name}] = true
	}
	errs := []error{d.checkExistingNetworks(ctx), d.checkExternalVolumes(ctx)}
	check := func(kind, name string) {
		if known[[2]string{kind, name}] {
			return
		}
		known[[2]string{kind, name}] = true
		if err := d.findExternal(ctx, kind, name); err != nil {
			key := d.stack.KeyOf(d.name, kind+"s", name)
			errs = append(errs, fmt.Errorf("%s: %ss.%s: %w", d.stack.Position(kind+"s", key), kind, key, err))
		}
	}
	for _, spec := range d.specs.Services {
		for _, n := range spec.TaskTemplate.Networks {
			if container.NetworkMode(n.Target).IsUserDefined() {
				check("network", n.Target)
			}
		}
		for _, ref := range spec.TaskTemplate.ContainerSpec.Secrets {
			check("secret", ref.SecretName)
		}
		for _, ref := range spec.TaskTemplate.ContainerSpec.Configs {
			check("config", ref.ConfigName)
		}
	}
	return errors.Join(errs...)
}

// checkExistingNetworks refuses to use a network that is not internal or not encrypted, although the files declare it
// so. A network cannot be changed.
func (d *deployment) checkExistingNetworks(ctx context.Context) error {
	encrypts := func(o map[string]string) bool { return cluster.AsksForEncryption(&swarm.Driver{Options: o}) }
	for _, n := range d.specs.Networks {
		if !n.Internal && !encrypts(n.Options) {
			continue
		}
		refuse := func(setting, quality string) error {
			key := d.stack.KeyOf(d.name, "networks", n.Name)
			return fmt.Errorf("%s: networks.%s.%s: network %s exists, is not %s and cannot be changed; "+
				"give the network a new name, or remove the stack first",
				d.stack.Position("networks", key, setting), key, setting, n.Name, quality)
		}
		// The command's client would turn "not found" into advice for a service if the engine has such a network.
		old, err := d.env.Waiter().Client.NetworkInspect(ctx, n.Name, network.InspectOptions{Scope: "swarm"})
		switch {
		case errdefs.IsNotFound(err):
		case err != nil:
			return fmt.Errorf("cannot read network %s: %w", n.Name, err)
		case old.Name != n.Name:
		case n.Internal && !old.Internal:
			return refuse("internal", "internal")
		case encrypts(n.Options) && !encrypts(old.Options):
			return refuse("driver_opts.encrypted", "encrypted")
		}
	}
	return nil
}

func (d *deployment) findExternal(ctx context.Context, kind, name string) (err error) {
	if kind == "network" {
		var n network.Inspect
		n, err = d.env.Client().NetworkInspect(ctx, name, network.InspectOptions{})
		if err == nil && n.Scope != "swarm" {
			return fmt.Errorf("the external network %s exists on this node only, so services cannot use it; "+
				"replace it: 'miniswarm network rm %[1]s', "+
				"then 'miniswarm network create -d overlay --attachable %[1]s'", name)
		}
	} else {
		d.ids[[2]string{kind, name}], _, err = d.findContent(ctx, kind, name)
	}
	if errdefs.IsNotFound(err) {
		return fmt.Errorf("the external %s %s does not exist; create it with 'miniswarm %[1]s create'", kind, name)
	}
	return err
}
