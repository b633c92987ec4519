package cluster

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"
)

// Differs compares the spec that a task was created from with the present spec of its service (swarm-semantics.md, 4.8,
// "dirty"). different is true if the task must be replaced. placement is true if only the placement differs: the task
// may stay if its node meets the new placement.
func (t *Task) Differs(s *Service) (different, placement bool) {
	var was swarm.EndpointSpec
	if t.Endpoint != nil {
		was = t.Endpoint.Spec
	}
	a, b := t.Spec, s.Spec.TaskTemplate
	a.Placement, b.Placement = nil, nil
	if !sameEndpoint(was, s.Spec.EndpointSpec) || !reflect.DeepEqual(a, b) {
		return true, false
	}
	if HasDomain(s.Spec.Labels) && !t.NeedsIngress() { // the proxy cannot reach the task
		return true, false
	}
	return false, !reflect.DeepEqual(t.Spec.Placement, s.Spec.TaskTemplate.Placement)
}

// sameEndpoint compares two endpoint specs. An empty one means virtual IPs and no ports.
func sameEndpoint(a swarm.EndpointSpec, spec *swarm.EndpointSpec) bool {
	var b swarm.EndpointSpec
	if spec != nil {
		b = *spec
	}
	sameMode := cmp.Or(a.Mode, swarm.ResolutionModeVIP) == cmp.Or(b.Mode, swarm.ResolutionModeVIP)
	return sameMode && slices.Equal(a.Ports, b.Ports)
}
