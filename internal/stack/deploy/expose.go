package deploy

import (
	"maps"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// withExposedPorts stores the ports of a service's Compose key "expose" in a label, for the readiness probes of new
// replicas. The label is set only if all managers know it (hasBaselines): an older leader would refuse a deploy key's
// changes of the service.
func (d *deployment) withExposedPorts(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if !d.hasBaselines {
		return spec
	}
	var ports []string
	for _, port := range compose.ExposedPorts(d.stack, d.key(spec.Name)) {
		ports = append(ports, strconv.Itoa(port))
	}
	if len(ports) > 0 {
		spec.Labels = maps.Clone(spec.Labels) // has the label of the stack
		spec.Labels[readiness.LabelExpose] = strings.Join(ports, ",")
	}
	return spec
}
