package stack

import (
	"maps"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// withSharers tells a new service the constraints of the services that share its volumes, so that it starts on a node
// that suits them too. A deployed service has its node, and keeps the label as it is.
func (d *deployment) withSharers(spec swarm.ServiceSpec) swarm.ServiceSpec {
	value := volumeplace.Sharers(spec, d.specs.Services)
	if old, exists := d.deployed[spec.Name]; exists {
		value = old.Spec.Labels[volumeplace.LabelSharers]
	}
	if value != "" {
		spec.Labels = maps.Clone(spec.Labels) // has the label of the stack
		spec.Labels[volumeplace.LabelSharers] = value
	}
	return spec
}
