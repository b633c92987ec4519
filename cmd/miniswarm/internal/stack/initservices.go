package stack

import (
	"maps"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// withInitLabel lets a service stay stopped if it turns out to be an init service. It waits until all managers know the
// label: an older leader would restart a task that the command counts as finished.
func (d *deployment) withInitLabel(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if d.hasInitServices && compose.MayBeInit(d.stack, d.key(spec.Name)) {
		spec.Labels = maps.Clone(spec.Labels) // has the label of the stack
		spec.Labels[cluster.LabelMaybeInit] = "true"
	}
	return spec
}
