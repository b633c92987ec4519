package autoscale

import (
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/settings"
)

// CheckManualScaling rejects manual scaling of a service whose replica count the autoscaler controls. The API cannot
// reject it, because a deployment sends the same request.
func CheckManualScaling(spec *swarm.ServiceSpec, replicas int) error {
	p, present := settings.ScalingPolicyOf(spec), settings.Replicas(spec)
	if !p.On() || replicas == 0 || present == 0 || replicas == present {
		return nil
	}
	limited := p
	limited.Min, limited.Max = replicas, max(p.Max, replicas)
	if replicas < present {
		limited.Min, limited.Max = min(p.Min, replicas), replicas
	}
	return fmt.Errorf("%[1]s was not scaled, because autoscaling sets its number of replicas (now %[2]d): "+
		"change the limits with 'miniswarm service update --autoscale %[3]s %[1]s', "+
		"or scale manually with 'miniswarm service update --autoscale off --replicas %[4]d %[1]s'",
		spec.Name, present, limited, replicas)
}

// Declared returns a spec without what the autoscaler changes, for a comparison with another one.
func Declared(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if settings.ScalingPolicyOf(&spec).On() && settings.Replicas(&spec) > 0 {
		spec.Mode.Replicated = &swarm.ReplicatedService{}
	}
	return spec
}
