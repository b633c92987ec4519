package specs

import (
	"cmp"
	"fmt"
	"path"
	"reflect"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/service/jobschedule"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// maxHostname is the kernel's limit, HOST_NAME_MAX.
const maxHostname = 64

// validateRunnable refuses a container that no node can ever start. Swarm accepts it and rejects its tasks for ever.
// What a service has stored already is not checked, so that the service can still be scaled and rolled back.
func validateRunnable(c *swarm.ContainerSpec, current *cluster.Service) error {
	stored := &swarm.ContainerSpec{}
	if current != nil {
		stored = cmp.Or(current.Spec.TaskTemplate.ContainerSpec, stored)
	}
	switch {
	case c.Dir != stored.Dir && c.Dir != "" && !path.IsAbs(c.Dir):
		return httpapi.InvalidArgumentf("ContainerSpec: the working directory %q must be an absolute path", c.Dir)
	case c.Hostname != stored.Hostname && len(c.Hostname) > maxHostname && !isTemplate(c.Hostname):
		return httpapi.InvalidArgumentf("ContainerSpec: the host name must be %d bytes or fewer: %q",
			maxHostname, c.Hostname)
	case reflect.DeepEqual(c.Mounts, stored.Mounts):
		return nil
	}
	targets := map[string]bool{}
	for _, m := range c.Mounts {
		if problem := mountProblem(m); problem != "" {
			return httpapi.InvalidArgumentf("ContainerSpec: %s", problem)
		}
		target := path.Clean(m.Target)
		if targets[target] {
			return apierror.DuplicateMount.Mark(
				httpapi.InvalidArgumentf("ContainerSpec: duplicate mount point: %s", target))
		}
		targets[target] = true
	}
	return nil
}

func isTemplate(text string) bool { return strings.Contains(text, "{{") }

// mayBeAbsolute reports whether a path is absolute, or begins with a template that may make it so.
func mayBeAbsolute(p string) bool { return path.IsAbs(p) || strings.HasPrefix(p, "{{") }

// mountProblem returns why the engine or runc refuses the mount on every node, "" if they may not.
func mountProblem(m mount.Mount) string {
	switch target, bind := path.Clean(m.Target), m.Type == mount.TypeBind; {
	case m.Type == mount.TypeNamedPipe:
		return "invalid mount type, named pipes exist on Windows only: " + m.Target
	case !mayBeAbsolute(m.Target):
		return "invalid mount target, must be an absolute path: " + m.Target
	case target == "/":
		return "invalid mount target, must not be the root directory: " + m.Target
	case !bind && strings.HasPrefix(target+"/", "/proc/"), target == "/proc" && !strings.Contains(m.Source, "proc"):
		// runc allows another proc file system there, and single files such as those of lxcfs.
		return "invalid mount target, must not be in the kernel's /proc: " + m.Target
	case bind && !mayBeAbsolute(m.Source):
		return "invalid bind mount source, must be an absolute path: " + m.Source
	case m.Type == mount.TypeVolume && path.IsAbs(m.Source):
		return "invalid volume mount source, must be a name (a path needs type=bind): " + m.Source
	case m.Type == mount.TypeTmpfs && m.Source != "":
		return "invalid tmpfs source, must be empty: " + m.Source
	}
	return ""
}

// mayOverlap reports whether two tasks of a service may run on a node at once.
func mayOverlap(spec swarm.ServiceSpec) bool {
	startsFirst := func(c *swarm.UpdateConfig) bool { return c != nil && c.Order == swarm.UpdateOrderStartFirst }
	isScaled := volumeplace.Concurrency(&spec) > 1 || spec.Labels[cluster.LabelAutoscale] != ""
	return isScaled || startsFirst(spec.UpdateConfig) || startsFirst(spec.RollbackConfig)
}

// validateLabels checks the labels of a service that are settings.
func validateLabels(spec swarm.ServiceSpec) error {
	err := cmp.Or(settings.Validate(settings.Service, spec.Labels), members.CheckLabel(&spec),
		settings.Validate(settings.Container, spec.TaskTemplate.ContainerSpec.Labels))
	if err != nil {
		return apierror.InvalidSetting.Mark(httpapi.InvalidArgumentf("%v", err))
	}
	if m, err := nodenetwork.Parse(spec.TaskTemplate.ContainerSpec); err != nil {
		return httpapi.InvalidArgumentf("%v", err)
	} else if len(m.Addresses) > 0 && mayOverlap(spec) {
		return httpapi.InvalidArgumentf("only one container can have the fixed address on the %s: use one replica and "+
			"the order stop-first, or remove ipv4_address and ipv6_address", m)
	}
	// The label is meant to keep a service from the cluster's API, and would not.
	if spec.TaskTemplate.ContainerSpec.Labels[cluster.LabelSocket] == "" && spec.Labels[cluster.LabelSocket] != "" {
		return httpapi.InvalidArgumentf("%s must be a label of the service's containers: "+
			"use --container-label, or labels outside of deploy in a Compose file", cluster.LabelSocket)
	}
	switch schedule, err := jobschedule.Parse(spec.Labels); {
	case err != nil:
		return httpapi.InvalidArgumentf("%v", err)
	case schedule != nil && !jobs.Is(spec.Mode):
		return httpapi.InvalidArgumentf("only a job can have a schedule: use the mode replicated-job or global-job")
	}
	for _, label := range []string{
		cluster.LabelAutoscale, cluster.LabelDomain, cluster.LabelSchedule, cluster.LabelStayWithVolumes,
		cluster.LabelStore,
	} {
		if spec.TaskTemplate.ContainerSpec.Labels[label] != "" && spec.Labels[label] == "" {
			return httpapi.InvalidArgumentf("%s must be a label of the service, not of its containers: "+
				"use --label, or deploy.labels in a Compose file", label)
		}
	}
	return nil
}

// Warnings returns warnings about settings that are valid, but can never have their effect.
func Warnings(spec swarm.ServiceSpec) (warnings []string) {
	if p := spec.TaskTemplate.Placement; p != nil {
		warnings = scheduler.UnmatchableConstraints(p.Constraints)
	}
	warnings = append(warnings, settings.Warnings(settings.Service, spec.Labels)...)
	warnings = append(warnings, autoscaleWarnings(spec)...)
	warnings = append(warnings, errorRateWarnings(spec)...)
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		warnings = append(warnings, settings.Warnings(settings.Container, c.Labels)...)
	}
	if e := spec.EndpointSpec; e != nil {
		for _, p := range e.Ports {
			if cluster.Transport(p) == swarm.PortConfigProtocolSCTP && p.PublishMode != swarm.PortConfigPublishModeHost {
				warnings = append(warnings, fmt.Sprintf("port %d/sctp is not reachable: "+
					"the routing mesh forwards only TCP and UDP; publish the port with mode=host", p.TargetPort))
			}
		}
	}
	p := WithDefaults(spec).TaskTemplate.RestartPolicy
	if p.Condition != swarm.RestartPolicyConditionNone && p.Window != nil && *p.Window > 0 &&
		float64(*p.MaxAttempts)*float64(*p.Delay) >= float64(*p.Window) {
		warnings = append(warnings, fmt.Sprintf("the restart limit of %d is never reached: restarts are %s apart, "+
			"and only those of the last %s count; use a longer --restart-window "+
			"(deploy.restart_policy.window in a Compose file), or 0s for no window",
			*p.MaxAttempts, *p.Delay, *p.Window))
	}
	return warnings
}
