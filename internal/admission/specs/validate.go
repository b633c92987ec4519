package specs

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/template"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/scheduler"
)

// Swarm's limits (swarm-semantics, 4.10).
const (
	minNanoCPUs = 1e6
	minMemory   = 4 << 20
	maxName     = 63
	minHealth   = time.Millisecond
)

var nameForm = regexp.MustCompile(`^[a-zA-Z0-9](?:[-_]*[A-Za-z0-9]+)*$`)

// validateName checks the name of a service or network.
func validateName(name string) error {
	switch {
	case name == "":
		return httpapi.InvalidArgumentf("meta: name must be provided")
	case !nameForm.MatchString(name):
		return apierror.BadName.Mark(httpapi.InvalidArgumentf("name must be valid as a DNS name component"))
	case len(name) > maxName:
		return apierror.NameTooLong.Mark(httpapi.InvalidArgumentf("name must be 63 characters or fewer"))
	}
	return nil
}

// Validate checks a resolved service specification against the cluster. Errors have Swarm's texts. current is the
// service that is updated, or nil for a new service.
func Validate(snap *cluster.Snapshot, spec swarm.ServiceSpec, current *cluster.Service) error {
	if err := validateName(spec.Name); err != nil {
		return err
	}
	t := &spec.TaskTemplate
	for _, check := range []func() error{
		func() error { return validateResources(t.Resources) },
		func() error { return validateRestart(t.RestartPolicy) },
		func() error { return validatePlacement(t.Placement) },
		func() error { return validateContainer(t.ContainerSpec) },
		func() error { return validateNameservers(t.ContainerSpec) },
		func() error { return validateTemplates(spec) },
		func() error { return validateRunnable(t.ContainerSpec, current) },
		func() error { return validateLabels(spec) },
		func() error { return validateDiscover(t.ContainerSpec) },
		func() error { return validateAutoscale(spec, current) },
		func() error { return validateUpdate(spec) },
		func() error { return validateEndpoint(spec.EndpointSpec) },
		func() error { return validateNetworks(snap, t.Networks) },
		func() error { return validatePorts(snap, spec, current) },
		func() error { return CheckDomains(snap, spec, current) },
		func() error { return validateReferences(snap, t.ContainerSpec) },
		func() error { return CheckLimits(snap, spec, current) },
		func() error { return validateFeature(snap, &spec, current) },
	} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

// validateFeature lets a dry run refuse what the store would refuse.
func validateFeature(snap *cluster.Snapshot, spec *swarm.ServiceSpec, current *cluster.Service) error {
	f := cluster.FeatureOf(spec)
	if current != nil && cluster.FeatureOf(&current.Spec).Level >= f.Level {
		return nil
	}
	return snap.CheckFeature(f)
}

func validateResources(r *swarm.ResourceRequirements) error {
	if r == nil {
		return nil
	}
	check := func(cpus, memory int64) error {
		if cpus != 0 && cpus < minNanoCPUs {
			return httpapi.InvalidArgumentf("invalid cpu value %g: Must be at least %g", float64(cpus)/1e9,
				float64(minNanoCPUs)/1e9)
		}
		if memory != 0 && memory < minMemory {
			return apierror.MemoryTooSmall.Mark(
				httpapi.InvalidArgumentf("invalid memory value %d: Must be at least 4MiB", memory))
		}
		return nil
	}
	if l := r.Limits; l != nil {
		if err := check(l.NanoCPUs, l.MemoryBytes); err != nil {
			return err
		}
	}
	if v := r.Reservations; v != nil {
		return check(v.NanoCPUs, v.MemoryBytes)
	}
	return nil
}

func validateRestart(p *swarm.RestartPolicy) error {
	switch {
	case p == nil:
		return nil
	case p.Delay != nil && *p.Delay < 0:
		return httpapi.InvalidArgumentf("TaskSpec: restart-delay cannot be negative")
	case p.Window != nil && *p.Window < 0:
		return httpapi.InvalidArgumentf("TaskSpec: restart-window cannot be negative")
	}
	return nil
}

func validatePlacement(p *swarm.Placement) error {
	if p == nil {
		return nil
	}
	for _, c := range p.Constraints {
		if _, err := scheduler.ParseConstraints([]string{c}); err != nil {
			reason := apierror.BadConstraint
			if !strings.Contains(c, "==") && !strings.Contains(c, "!=") {
				reason = apierror.ConstraintWithoutOperator
			}
			return reason.Mark(httpapi.Unknownf("%v", err)) // Swarm has no code for it
		}
	}
	return nil
}

func validateContainer(c *swarm.ContainerSpec) error {
	if c.Image == "" {
		return httpapi.InvalidArgumentf("ContainerSpec: image reference must be provided")
	}
	if _, err := reference.ParseNormalizedNamed(c.Image); err != nil {
		return apierror.BadImage.Mark(
			httpapi.InvalidArgumentf("ContainerSpec: %q is not a valid repository/tag", c.Image))
	}
	targets := map[string]bool{}
	for _, m := range c.Mounts {
		if targets[m.Target] {
			return apierror.DuplicateMount.Mark(
				httpapi.InvalidArgumentf("ContainerSpec: duplicate mount point: %s", m.Target))
		}
		targets[m.Target] = true
	}
	if _, err := cluster.ParseExtras(c.Labels); err != nil {
		return httpapi.InvalidArgumentf("ContainerSpec: %v", err)
	}
	return validateHealth(c.Healthcheck)
}

func validateHealth(h *container.HealthConfig) error {
	if h == nil {
		return nil
	}
	for _, d := range []struct {
		name  string
		value time.Duration
	}{
		{"Interval", h.Interval},
		{"Timeout", h.Timeout},
		{"StartPeriod", h.StartPeriod},
		{"StartInterval", h.StartInterval},
	} {
		if d.value != 0 && d.value < minHealth {
			return httpapi.InvalidArgumentf("ContainerSpec: %s in HealthConfig cannot be less than 1ms", d.name)
		}
	}
	if h.Retries < 0 {
		return httpapi.InvalidArgumentf("ContainerSpec: Retries in HealthConfig cannot be negative")
	}
	return nil
}

// validateTemplates expands every template once, with only the service's labels to refer to. A mistake is then refused
// here, and not found by each task.
func validateTemplates(spec swarm.ServiceSpec) error {
	var scope template.Context
	scope.Service.Labels = spec.Labels
	if _, err := scope.Expand(spec.TaskTemplate.ContainerSpec); err != nil {
		return httpapi.InvalidArgumentf("%v", err)
	}
	return nil
}

func validateUpdate(spec swarm.ServiceSpec) error {
	if jobs.Is(spec.Mode) && spec.UpdateConfig != nil {
		return apierror.JobWithUpdateConfig.Mark(httpapi.InvalidArgumentf("Jobs may not have an update config"))
	}
	for _, u := range []*swarm.UpdateConfig{spec.UpdateConfig, spec.RollbackConfig} {
		switch {
		case u == nil:
		case u.Delay < 0:
			return httpapi.InvalidArgumentf("TaskSpec: update-delay cannot be negative")
		case u.Monitor < 0:
			return httpapi.InvalidArgumentf("TaskSpec: update-monitor cannot be negative")
		case u.MaxFailureRatio < 0 || u.MaxFailureRatio > 1:
			return httpapi.InvalidArgumentf("TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1")
		}
	}
	return nil
}

func validateEndpoint(e *swarm.EndpointSpec) error {
	if e == nil {
		return nil
	}
	seen := portsByNumber{}
	for _, p := range e.Ports {
		if p.TargetPort == 0 || p.TargetPort > 65535 || p.PublishedPort > 65535 {
			return httpapi.InvalidArgumentf("EndpointSpec: port %d->%d is out of range: ports are 1 to 65535",
				p.PublishedPort, p.TargetPort)
		}
		switch cluster.Transport(p) {
		case swarm.PortConfigProtocolTCP, swarm.PortConfigProtocolUDP, swarm.PortConfigProtocolSCTP:
		default:
			return httpapi.InvalidArgumentf("invalid protocol value '%s': use tcp, udp or sctp", p.Protocol)
		}
		if e.Mode == swarm.ResolutionModeDNSRR && p.PublishMode == swarm.PortConfigPublishModeIngress {
			return apierror.IngressPortWithDNSRR.Mark(httpapi.InvalidArgumentf(
				"EndpointSpec: port published with ingress mode can't be used with dnsrr mode"))
		}
		if len(seen.overlapping(p)) > 0 {
			return apierror.DuplicatePort.Mark(
				httpapi.InvalidArgumentf("EndpointSpec: duplicate published ports provided"))
		}
		seen.add(p)
	}
	return nil
}

func validateNetworks(snap *cluster.Snapshot, nets []swarm.NetworkAttachmentConfig) error {
	for _, n := range nets {
		if net := snap.Network(n.Target); net != nil && net.Spec.Ingress {
			return apierror.AttachedToIngress.Mark(
				httpapi.InvalidArgumentf("Service cannot be explicitly attached to the ingress network %q",
					net.Spec.Name))
		}
	}
	return nil
}

// validateReferences checks that the secrets and configs exist, and that no two of them have the same target.
func validateReferences(snap *cluster.Snapshot, c *swarm.ContainerSpec) error {
	targets := map[string]string{}
	var missing []string
	for _, ref := range c.Secrets {
		if ref.SecretID == "" || ref.SecretName == "" {
			return apierror.BadSecretReference.Mark(httpapi.InvalidArgumentf("malformed secret reference"))
		}
		if ref.File == nil || ref.File.Name == "" {
			return apierror.BadSecretReference.Mark(
				httpapi.InvalidArgumentf("malformed secret reference, no target provided"))
		}
		if other, taken := targets[ref.File.Name]; taken {
			return apierror.DuplicateTarget.Mark(
				httpapi.InvalidArgumentf("secret references '%s' and '%s' have a conflicting target: '%s'", other,
					ref.SecretName, ref.File.Name))
		}
		targets[ref.File.Name] = ref.SecretName
		if s := snap.Secret(ref.SecretID); s == nil || s.Spec.Name != ref.SecretName {
			missing = append(missing, ref.SecretName)
		}
	}
	if len(missing) > 0 {
		return notFoundList("secret", missing)
	}
	clear(targets)
	for _, ref := range c.Configs {
		if ref.ConfigID == "" || ref.ConfigName == "" {
			return apierror.BadConfigReference.Mark(httpapi.InvalidArgumentf("malformed config reference"))
		}
		if ref.File == nil && ref.Runtime == nil {
			return apierror.BadConfigReference.Mark(
				httpapi.InvalidArgumentf("malformed config reference, no target provided"))
		}
		if ref.File != nil {
			if other, taken := targets[ref.File.Name]; taken {
				return apierror.DuplicateTarget.Mark(
					httpapi.InvalidArgumentf("config references '%s' and '%s' have a conflicting target: '%s'",
						other, ref.ConfigName, ref.File.Name))
			}
			targets[ref.File.Name] = ref.ConfigName
		}
		if s := snap.Config(ref.ConfigID); s == nil || s.Spec.Name != ref.ConfigName {
			missing = append(missing, ref.ConfigName)
		}
	}
	if len(missing) > 0 {
		return notFoundList("config", missing)
	}
	return nil
}

func notFoundList(kind string, names []string) error {
	if len(names) > 1 {
		kind += "s"
	}
	return httpapi.InvalidArgumentf("%s not found: %s", kind, strings.Join(names, ", "))
}

// validatePorts refuses a published port that another service asks for or was allocated, and names that service. Two
// services may publish the same port in host mode: the scheduler puts their tasks on different nodes. An update that
// does not change the ports is not checked.
func validatePorts(snap *cluster.Snapshot, spec swarm.ServiceSpec, current *cluster.Service) error {
	e := spec.EndpointSpec
	if e == nil || current != nil && reflect.DeepEqual(e, current.Spec.EndpointSpec) {
		return nil
	}
	wanted := portsByNumber{}
	needsIngress := false
	for _, p := range e.Ports {
		needsIngress = needsIngress || p.PublishMode == swarm.PortConfigPublishModeIngress
		wanted.add(p)
	}
	if needsIngress && !hasIngress(snap) {
		return apierror.NoIngress.Mark(
			httpapi.FailedPreconditionf("service needs ingress network, but no ingress network is present"))
	}
	if len(wanted) == 0 {
		return nil
	}
	for svc := range snap.Services() {
		if current != nil && svc.ID == current.ID {
			continue
		}
		for _, p := range heldPorts(svc) {
			clashes := wanted.overlapping(p)
			if len(clashes) == 0 {
				continue
			}
			switch {
			case p.PublishMode != swarm.PortConfigPublishModeHost:
				return withOtherStackAdvice(apierror.PortInUse.Mark(
					httpapi.InvalidArgumentf("port '%d' is already in use by service '%s' (%s) as an ingress port",
						p.PublishedPort, svc.Spec.Name, svc.ID)), spec, svc)
			case slices.ContainsFunc(clashes, onMesh):
				return withOtherStackAdvice(apierror.HostPortInUse.Mark(httpapi.InvalidArgumentf(
					"port '%d' is already in use by service '%s' (%s) as a host-published port", p.PublishedPort,
					svc.Spec.Name, svc.ID,
				), fmt.Sprint(p.PublishedPort), svc.Spec.Name), spec, svc)
			}
		}
	}
	return nil
}

// heldPorts returns the ports that a service asks for or was allocated. A port that an update has just given up is left
// out: the orchestrator frees it in its next pass, and allocates it to no other service before.
func heldPorts(svc *cluster.Service) (held []swarm.PortConfig) {
	var requested []swarm.PortConfig
	if svc.Spec.EndpointSpec != nil {
		requested = svc.Spec.EndpointSpec.Ports
	}
	for _, p := range svc.Endpoint.Ports {
		inherits := func(a swarm.PortConfig) bool { return a.PublishedPort == 0 && a.TargetPort == p.TargetPort }
		if !slices.Contains(svc.Endpoint.Spec.Ports, p) || slices.ContainsFunc(requested, inherits) {
			held = append(held, p)
		}
	}
	return append(held, requested...)
}

// portsByNumber has ports by their published number.
type portsByNumber map[uint32][]swarm.PortConfig

func (all portsByNumber) add(p swarm.PortConfig) {
	if p.PublishedPort != 0 {
		all[p.PublishedPort] = append(all[p.PublishedPort], p)
	}
}

// overlapping returns the ports that have the number and protocol of p on one of its addresses.
func (all portsByNumber) overlapping(p swarm.PortConfig) []swarm.PortConfig {
	apart := func(other swarm.PortConfig) bool { return !cluster.PortsOverlap(other, p) }
	return slices.DeleteFunc(slices.Clone(all[p.PublishedPort]), apart)
}

func onMesh(p swarm.PortConfig) bool { return p.PublishMode != swarm.PortConfigPublishModeHost }

func hasIngress(snap *cluster.Snapshot) bool {
	for n := range snap.Networks() {
		if n.Spec.Ingress {
			return true
		}
	}
	return false
}
