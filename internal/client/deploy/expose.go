package deploy

import (
	"maps"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// withExposedPorts stores the ports of a service's Compose key "expose" and its published HTTP ports in a label, for
// the readiness probes of new replicas.
func (f *facts) withExposedPorts(spec swarm.ServiceSpec) swarm.ServiceSpec {
	var ports []string
	for _, port := range compose.ExposedPorts(f.stack, f.key(spec.Name)) {
		ports = append(ports, strconv.Itoa(port))
	}
	for _, port := range compose.HTTPPorts(f.stack, f.key(spec.Name)) {
		ports = append(ports, readiness.HTTPWord(port))
	}
	if len(ports) > 0 {
		spec.Labels = maps.Clone(spec.Labels) // has the label of the stack
		spec.Labels[readiness.LabelExpose] = strings.Join(ports, ",")
	}
	return spec
}
