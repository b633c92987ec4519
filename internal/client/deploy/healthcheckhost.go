package deploy

import (
	"regexp"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/settings"
)

// hostPatterns find a NAME that a command uses as a host. A service's name is often also a user, database or program.
var hostPatterns = []string{
	`(://|@)NAME(:[\w${}]+)?([/?\s"']|$)`,
	`[\s="']NAME:\d+([/\s"']|$)`,
	`(\s-h\s*|\bhost[=\s]|/dev/tcp/|\b(nc|curl|wget)\s+(-\S+\s+)*)NAME([/\s"']|$)`,
}

// noteHealthCheckHosts names the health checks that may test another replica than their own.
func (p *planner) noteHealthCheckHosts() {
	for _, spec := range p.declared {
		if hasConcurrentReplicas(&spec) && checksOwnName(&spec) {
			p.note(spec, "healthcheck", "the check connects to the service's name, which can lead to another replica, "+
				"so a broken version may pass; use localhost or 127.0.0.1")
		}
	}
}

func hasConcurrentReplicas(spec *swarm.ServiceSpec) bool {
	startsFirst := spec.UpdateConfig != nil && spec.UpdateConfig.Order == swarm.UpdateOrderStartFirst
	return startsFirst || spec.Mode.Global != nil || settings.Replicas(spec) > 1 || settings.ScalingPolicyOf(spec).On()
}

// checksOwnName reports whether a service's health check connects to a name that all its replicas share.
func checksOwnName(spec *swarm.ServiceSpec) bool {
	c := spec.TaskTemplate.ContainerSpec
	if c.Healthcheck == nil {
		return false
	}
	names := []string{spec.Name}
	for _, n := range spec.TaskTemplate.Networks {
		names = append(names, n.Aliases...)
	}
	for _, name := range names {
		pattern := strings.ReplaceAll(strings.Join(hostPatterns, "|"), "NAME", regexp.QuoteMeta(name))
		found, _ := regexp.MatchString(pattern, strings.Join(c.Healthcheck.Test, " ")) // invalid UTF-8 is no host
		// A container finds its own hostname in /etc/hosts.
		if found && name != c.Hostname {
			return true
		}
	}
	return false
}
