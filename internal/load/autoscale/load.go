package autoscale

import (
	"fmt"
	"math"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file converts a service's total load into the number of replicas that it needs: the load divided by the
// per-replica target of the autoscaling policy, for whichever metric needs the most.

// Load is the demand on all replicas together. The number of replicas follows from it, not from their mean, so replicas
// that get nothing or fail cannot drive that number up.
type Load struct {
	// CPU is in cores, and Requests in a second. With a domain, Connections are open requests.
	CPU, Connections, Requests float64 `json:",omitempty"`
}

// meanOf returns the mean of the last n loads, or of all if there are fewer.
func meanOf(loads []Load, n int) (mean Load) {
	loads = loads[max(0, len(loads)-n):]
	for _, l := range loads {
		mean.CPU, mean.Connections = mean.CPU+l.CPU, mean.Connections+l.Connections
		mean.Requests += l.Requests
	}
	count := float64(len(loads))
	return Load{mean.CPU / count, mean.Connections / count, mean.Requests / count}
}

// maxTargetOfLimit is the highest CPU target as a share of the replicas' limit. Nearer to the limit, they are throttled
// at their target, and the service would scale up and down in turns.
const maxTargetOfLimit = 0.8

// PolicyOf returns the policy by which a service is scaled: the user's, with a CPU target that its limit allows.
func PolicyOf(spec *swarm.ServiceSpec) settings.ScalingPolicy {
	p := settings.ScalingPolicyOf(spec)
	if r := spec.TaskTemplate.Resources; r != nil && r.Limits != nil && r.Limits.NanoCPUs > 0 {
		p.CPU = min(p.CPU, maxTargetOfLimit*float64(r.Limits.NanoCPUs)/1e9)
	}
	return p
}

// byTarget returns the replicas that a load needs by each target, 0 by one that is not set.
func (in *Input) byTarget(l Load) (cpu, connections, requests float64) {
	if in.Policy.CPU > 0 {
		cpu = l.CPU / in.Policy.CPU
	}
	if in.Policy.Connections > 0 {
		connections = l.Connections / in.Policy.Connections
	}
	if in.Policy.Requests > 0 {
		requests = l.Requests / in.Policy.Requests
	}
	return cpu, connections, requests
}

// needs returns how many replicas meet their targets under a load.
func (in *Input) needs(l Load) float64 {
	cpu, connections, requests := in.byTarget(l)
	return max(cpu, connections, requests)
}

// describe names the metric of a load that decides, with its target.
func (in *Input) describe(l Load) string {
	cpu, connections, requests := in.byTarget(l)
	if in.Policy.Requests > 0 && requests >= max(cpu, connections) {
		return fmt.Sprintf("a load of %g requests/s at %g per replica", math.Round(10*l.Requests)/10,
			in.Policy.Requests)
	}
	if in.Policy.CPU == 0 || connections > cpu {
		return fmt.Sprintf("a load of %s at %g per replica",
			humanize.Count(int(math.RoundToEven(l.Connections)), "connection"), in.Policy.Connections)
	}
	decimals := 2
	if in.Policy.CPU < 0.1 {
		decimals = 3
	}
	return fmt.Sprintf("a load of %.*f cores at %.4g per replica", decimals, l.CPU, in.Policy.CPU)
}
