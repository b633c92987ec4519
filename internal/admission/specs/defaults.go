package specs

import (
	"cmp"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// WithDefaults returns the specification with the defaults that apply to fields without a value (swarm-semantics, 1.7).
func WithDefaults(spec swarm.ServiceSpec) swarm.ServiceSpec {
	t := &spec.TaskTemplate
	if t.ContainerSpec != nil {
		c := *t.ContainerSpec
		c.StopGracePeriod = cmp.Or(c.StopGracePeriod, new(10*time.Second))
		c.DNSConfig = cmp.Or(c.DNSConfig, &swarm.DNSConfig{})
		t.ContainerSpec = &c
	}
	restart := *cmp.Or(t.RestartPolicy, &swarm.RestartPolicy{})
	restart.Condition = cmp.Or(restart.Condition, swarm.RestartPolicyConditionAny)
	restart.Delay = cmp.Or(restart.Delay, new(5*time.Second))
	restart.MaxAttempts = cmp.Or(restart.MaxAttempts, new(uint64))
	t.RestartPolicy = &restart
	t.Resources = cmp.Or(t.Resources, &swarm.ResourceRequirements{})
	t.Placement = cmp.Or(t.Placement, &swarm.Placement{})
	update := swarm.UpdateConfig{
		Parallelism:   1,
		Monitor:       5 * time.Second,
		FailureAction: swarm.UpdateFailureActionPause,
		Order:         swarm.UpdateOrderStopFirst,
	}
	spec.UpdateConfig = cmp.Or(spec.UpdateConfig, new(update))
	spec.RollbackConfig = cmp.Or(spec.RollbackConfig, new(update))
	endpoint := *cmp.Or(spec.EndpointSpec, &swarm.EndpointSpec{})
	endpoint.Mode = cmp.Or(endpoint.Mode, swarm.ResolutionModeVIP)
	spec.EndpointSpec = &endpoint
	return spec
}
