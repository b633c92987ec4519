package specs

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// validateAutoscale refuses autoscaling where it cannot work. validateLabels has checked the label's form.
// current is nil for a new service.
func validateAutoscale(spec swarm.ServiceSpec, current *cluster.Service) error {
	p, _ := settings.ParseScalingPolicy(spec.Labels[cluster.LabelAutoscale])
	if !p.On() {
		return nil
	}
	if spec.Mode.Replicated == nil {
		return httpapi.InvalidArgumentf("only a replicated service can have autoscaling, and this one has the mode %s: "+
			"remove --autoscale, or the label %s", ModeName(spec.Mode), cluster.LabelAutoscale)
	}
	// A deployment that moves a domain takes it away for a moment.
	newlyRequested := current == nil || settings.ScalingPolicyOf(&current.Spec).Requests == 0
	if p.Requests > 0 && newlyRequested && !cluster.HasDomain(spec.Labels) {
		return httpapi.InvalidArgumentf("autoscaling by requests needs a domain, because only the proxy counts them: " +
			"give the service one (--domain), or scale by cpu or connections")
	}
	if volume := orchestrator.BindingVolume(&cluster.Service{Service: swarm.Service{Spec: spec}}); volume != "" {
		return httpapi.InvalidArgumentf("a service with the local volume %s cannot have autoscaling: a new replica on "+
			"another node would start without the data; if the volume is only a cache, add --stay-with-volumes=false "+
			"(the label %s)", volume, cluster.LabelStayWithVolumes)
	}
	return nil
}

// autoscaleWarnings names the parts of a policy that do not work as they are written.
func autoscaleWarnings(spec swarm.ServiceSpec) (warnings []string) {
	requested, used := settings.ScalingPolicyOf(&spec), autoscale.PolicyOf(&spec)
	if used.CPU < requested.CPU-1e-9 {
		warnings = append(warnings, fmt.Sprintf("autoscaling targets %.4g CPUs per replica, not %g: "+
			"a replica that is closer to its CPU limit is throttled", used.CPU, requested.CPU))
	}
	if requested.Requests > 0 && !cluster.HasDomain(spec.Labels) {
		warnings = append(warnings,
			"autoscaling by requests is paused while the service has no domain: only the proxy counts them")
	}
	onHost := func(p swarm.PortConfig) bool { return p.PublishMode == swarm.PortConfigPublishModeHost }
	if e := spec.EndpointSpec; requested.On() && e != nil && slices.ContainsFunc(e.Ports, onHost) {
		warnings = append(warnings, "autoscaling changes which nodes answer on a port with mode=host, "+
			"and nothing tells its clients: put a load balancer with health checks in front, or use the routing mesh")
	}
	return warnings
}

// ScaledOtherwise returns a warning if autoscaling gives a stored spec a replica count other than the requested one.
// requested is 0 if the request named none.
func ScaledOtherwise(requested int, stored swarm.ServiceSpec) []string {
	p, has := settings.ScalingPolicyOf(&stored), settings.Replicas(&stored)
	if !p.On() || requested == 0 || requested == has {
		return nil
	}
	return []string{fmt.Sprintf("%s has %s, not %d: autoscaling sets their number, from %d to %d; "+
		"'--autoscale off' disables it", stored.Name, humanize.Count(has, "replica"), requested, p.Min, p.Max)}
}

// AutoscaleNotes says in a dry run what autoscaling does with a service.
func AutoscaleNotes(spec swarm.ServiceSpec) []string {
	p, has := autoscale.PolicyOf(&spec), settings.Replicas(&spec)
	switch {
	case !p.On():
		return nil
	case has == 0:
		return []string{"autoscaling is paused while the service has 0 replicas"}
	}
	return []string{fmt.Sprintf(
		"autoscaling sets the number of replicas, from %d to %d based on load, starting from %d",
		p.Min, p.Max, has)}
}
