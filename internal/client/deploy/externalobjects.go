package deploy

import (
	"context"
	"fmt"

	"github.com/docker/docker/api/types/container"
)

// externalObjects returns the networks, secrets and configs that the services use, and that the stack does not create.
func (f *facts) externalObjects() (external []objectName) {
	known := make(map[objectName]bool)
	for _, n := range f.specs.Networks {
		known[objectName{"network", n.Name}] = true
	}
	for _, o := range f.contents() {
		known[o] = true
	}
	add := func(kind, name string) {
		if o := (objectName{kind, name}); !known[o] {
			known[o], external = true, append(external, o)
		}
	}
	for _, spec := range f.declared {
		for _, n := range spec.TaskTemplate.Networks {
			if container.NetworkMode(n.Target).IsUserDefined() {
				add("network", n.Target)
			}
		}
		for _, ref := range spec.TaskTemplate.ContainerSpec.Secrets {
			add("secret", ref.SecretName)
		}
		for _, ref := range spec.TaskTemplate.ContainerSpec.Configs {
			add("config", ref.ConfigName)
		}
	}
	return external
}

func (d *deployment) readExternalObjects(ctx context.Context) error {
	return d.readObjects(ctx, d.externalObjects())
}

// checkExternalObjects refuses those that do not exist.
func (p *planner) checkExternalObjects() {
	p.checkNodeNetworks()
	for _, o := range p.externalObjects() {
		if _, exists := p.objects[o]; exists || o.kind == "network" {
			continue
		}
		section := o.kind + "s"
		key := p.stack.KeyOf(p.name, section, o.name)
		p.refuse(fmt.Errorf("%s: %s.%s: the external %s %s does not exist; create it with 'miniswarm %[4]s create'",
			p.stack.Position(section, key), section, key, o.kind, o.name))
	}
}
