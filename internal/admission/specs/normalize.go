// Package specs validates the specs of services and networks, fills in their defaults, and applies updates and
// rollbacks to service specs.
package specs

import (
	"cmp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/versions"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Normalize checks the form of a service specification and fills in defaults, without a look at the cluster. The result
// has the canonical form that Docker stores, so that clients read back the same values and specifications can be
// compared. Fields that the client's API version does not know are dropped.
func Normalize(spec *swarm.ServiceSpec, version string) error {
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	t := &spec.TaskTemplate
	switch mismatch := apierror.BadRequest("mismatched Runtime and *Spec fields"); {
	case t.Runtime == "" || t.Runtime == swarm.RuntimeContainer:
		if t.ContainerSpec == nil {
			return mismatch
		}
		t.Runtime, t.PluginSpec, t.NetworkAttachmentSpec = swarm.RuntimeContainer, nil, nil
	case t.Runtime == swarm.RuntimePlugin && t.PluginSpec == nil:
		return mismatch
	default:
		return apierror.BadRequest("unsupported runtime")
	}
	dropNewer(spec, version)
	moveNetworks(spec, version)
	dropNulls(t)
	for _, part := range []func() error{
		func() error { return normalizeContainer(t.ContainerSpec) },
		func() error { return normalizeRestart(t.RestartPolicy) },
		func() error { return normalizeUpdate(spec.UpdateConfig) },
		func() error { return normalizeUpdate(spec.RollbackConfig) },
		func() error { return normalizeEndpoint(spec.EndpointSpec) },
		func() error { return normalizeMode(&spec.Mode) },
	} {
		if err := part(); err != nil {
			return err
		}
	}
	*spec = settings.KeepScaled(*spec, nil)
	return nil
}

// moveNetworks moves the networks of old clients to the task template, where all other code expects them.
func moveNetworks(spec *swarm.ServiceSpec, version string) {
	//lint:ignore SA1019 clients older than API 1.44 may still use this field
	old := &spec.Networks
	if len(spec.TaskTemplate.Networks) == 0 && versions.LessThan(version, "1.44") {
		spec.TaskTemplate.Networks = *old
	}
	*old = nil
}

// MaxAPIVersion is the newest version of the Engine API whose swarm endpoints are supported.
const MaxAPIVersion = "1.51"

// MaxReplicas is the largest number of replicas of a service. CheckTaskLimit has the limit of all services together,
// which depends on the cluster.
const MaxReplicas = 1_000_000

func normalizeMode(m *swarm.ServiceMode) error {
	modes := 0
	for _, set := range []bool{m.Replicated != nil, m.Global != nil, m.ReplicatedJob != nil, m.GlobalJob != nil} {
		if set {
			modes++
		}
	}
	switch {
	case modes > 1:
		return apierror.BadRequest("must specify only one service mode")
	case modes == 0:
		m.Replicated = &swarm.ReplicatedService{}
	}
	if m.ReplicatedJob != nil {
		return normalizeJob(m.ReplicatedJob)
	}
	if m.Replicated == nil {
		return nil
	}
	m.Replicated.Replicas = cmp.Or(m.Replicated.Replicas, new(uint64(1)))
	switch n := *m.Replicated.Replicas; {
	case int64(n) < 0:
		return httpapi.InvalidArgumentf("Number of replicas must be non-negative")
	case n > MaxReplicas:
		return httpapi.InvalidArgumentf("Number of replicas must be at most %d", MaxReplicas)
	}
	return nil
}

// normalizeJob fills in defaults: one task at a time, and as many completions as tasks at a time.
func normalizeJob(j *swarm.ReplicatedJob) error {
	j.MaxConcurrent = cmp.Or(j.MaxConcurrent, new(uint64(1)))
	j.TotalCompletions = cmp.Or(j.TotalCompletions, new(*j.MaxConcurrent))
	switch {
	case int64(*j.MaxConcurrent) < 0:
		return httpapi.InvalidArgumentf("Maximum concurrent jobs must not be negative")
	case int64(*j.TotalCompletions) < 0:
		return httpapi.InvalidArgumentf("Total completed jobs must not be negative")
	case *j.MaxConcurrent > MaxReplicas:
		return httpapi.InvalidArgumentf("Maximum concurrent jobs must be at most %d", MaxReplicas)
	case *j.TotalCompletions > MaxReplicas:
		return httpapi.InvalidArgumentf("Total completed jobs must be at most %d", MaxReplicas)
	}
	return nil
}

func normalizeEndpoint(e *swarm.EndpointSpec) error {
	if e == nil {
		return nil
	}
	switch e.Mode {
	case "":
		e.Mode = swarm.ResolutionModeVIP
	case swarm.ResolutionModeVIP, swarm.ResolutionModeDNSRR:
	default:
		return apierror.BadEndpointMode.Mark(
			apierror.BadRequest("invalid resolution mode: %q", e.Mode))
	}
	for i := range e.Ports {
		p := &e.Ports[i]
		p.Protocol = swarm.PortConfigProtocol(strings.ToLower(string(p.Protocol)))
		p.Protocol = cmp.Or(p.Protocol, swarm.PortConfigProtocolTCP)
		*p = cluster.WithHostAddress(*p, cluster.HostAddress(*p)) // one spelling for each address
		switch p.PublishMode = swarm.PortConfigPublishMode(strings.ToLower(string(p.PublishMode))); p.PublishMode {
		case "":
			p.PublishMode = swarm.PortConfigPublishModeIngress
		case swarm.PortConfigPublishModeIngress, swarm.PortConfigPublishModeHost:
		default:
			return apierror.BadRequest("invalid publish mode %q: use ingress or host", p.PublishMode)
		}
	}
	return nil
}

func normalizeRestart(p *swarm.RestartPolicy) error {
	if p == nil {
		return nil
	}
	switch p.Condition {
	case "":
		p.Condition = swarm.RestartPolicyConditionAny
	case swarm.RestartPolicyConditionNone, swarm.RestartPolicyConditionOnFailure, swarm.RestartPolicyConditionAny:
	default:
		return apierror.BadRestartCondition.Mark(
			apierror.BadRequest("invalid RestartCondition: %q", p.Condition))
	}
	p.MaxAttempts = cmp.Or(p.MaxAttempts, new(uint64))
	return nil
}

func normalizeUpdate(u *swarm.UpdateConfig) error {
	if u == nil {
		return nil
	}
	switch u.FailureAction {
	case "":
		u.FailureAction = swarm.UpdateFailureActionPause
	case swarm.UpdateFailureActionPause, swarm.UpdateFailureActionContinue, swarm.UpdateFailureActionRollback:
	default:
		return apierror.BadFailureAction.Mark(
			apierror.BadRequest("unrecognized update failure action %s", u.FailureAction))
	}
	switch u.Order {
	case "":
		u.Order = swarm.UpdateOrderStopFirst
	case swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst:
	default:
		return apierror.BadUpdateOrder.Mark(
			apierror.BadRequest("unrecognized update order %s", u.Order))
	}
	return nil
}

func normalizeContainer(c *swarm.ContainerSpec) error {
	c.Isolation = cmp.Or(c.Isolation, container.IsolationDefault)
	for i := range c.Mounts {
		if err := normalizeMount(&c.Mounts[i]); err != nil {
			return err
		}
	}
	if p := c.Privileges; p != nil && p.CredentialSpec != nil && p.CredentialSpec.Config != "" {
		return httpapi.Unimplementedf(
			"credential specs from configs are not supported: remove the credential spec, which only Windows uses")
	}
	for _, ref := range c.Configs {
		switch {
		case ref.File == nil && ref.Runtime == nil:
			return apierror.BadRequest("invalid Config: either File or Runtime should be set")
		case ref.File != nil && ref.Runtime != nil:
			return apierror.BadRequest("invalid Config: cannot specify both File and Runtime")
		}
	}
	return nil
}

func normalizeMount(m *mount.Mount) error {
	switch m.Type = mount.Type(strings.ToLower(string(m.Type))); m.Type {
	case "":
		m.Type = mount.TypeBind
	case mount.TypeBind, mount.TypeVolume, mount.TypeTmpfs, mount.TypeNamedPipe:
	case mount.TypeCluster:
		return httpapi.Unimplementedf("cluster volumes are not supported: use a local volume for %s", m.Target)
	default:
		return apierror.BadMountType.Mark(apierror.BadRequest("invalid MountType: %q", m.Type))
	}
	if b := m.BindOptions; b != nil && b.Propagation != "" && !slices.Contains(mount.Propagations, b.Propagation) {
		return apierror.BadMountPropagation.Mark(
			apierror.BadRequest("invalid MountPropagation: %q", b.Propagation))
	}
	return nil
}

// dropNulls removes null entries from lists, so that later code need not check for them.
func dropNulls(t *swarm.TaskSpec) {
	c := t.ContainerSpec
	c.Secrets, c.Configs, c.Ulimits = notNil(c.Secrets), notNil(c.Configs), notNil(c.Ulimits)
	if p := t.Placement; p != nil {
		p.Preferences = slices.DeleteFunc(p.Preferences,
			func(p swarm.PlacementPreference) bool { return p.Spread == nil })
	}
	if t.Resources != nil && t.Resources.Reservations != nil {
		r := t.Resources.Reservations
		r.GenericResources = slices.DeleteFunc(r.GenericResources, func(g swarm.GenericResource) bool {
			return g.NamedResourceSpec == nil && g.DiscreteResourceSpec == nil
		})
	}
}

func notNil[T any](list []*T) []*T {
	return slices.DeleteFunc(list, func(v *T) bool { return v == nil })
}

// dropNewer clears the fields that did not exist in the client's API version, as Docker does (swarm-semantics, 10.5).
// Those that confine a container stay: a client's version may be old only because its node's engine is.
func dropNewer(spec *swarm.ServiceSpec, version string) {
	t := &spec.TaskTemplate
	c := t.ContainerSpec
	if versions.LessThan(version, "1.46") {
		for i := range c.Mounts {
			if o := c.Mounts[i].TmpfsOptions; o != nil {
				o.Options = nil
			}
		}
		c.OomScoreAdj = 0
	}
	if versions.LessThan(version, "1.44") {
		if p := c.Privileges; p != nil {
			if p.AppArmor = nil; p.Seccomp != nil && p.Seccomp.Mode != swarm.SeccompModeCustom {
				p.Seccomp = nil
			}
		}
		if c.Healthcheck != nil {
			c.Healthcheck.StartInterval = 0
		}
	}
	if versions.LessThan(version, "1.41") {
		if len(c.CapabilityDrop) == 0 { // otherwise the added ones are exceptions from the dropped ones
			c.CapabilityAdd = nil
		}
		spec.Mode.ReplicatedJob, spec.Mode.GlobalJob = nil, nil
	}
	if versions.LessThan(version, "1.40") {
		c.Sysctls = nil
		if c.Privileges != nil && c.Privileges.CredentialSpec != nil {
			c.Privileges.CredentialSpec.Config = ""
		}
		for _, ref := range c.Configs {
			if ref != nil {
				ref.Runtime = nil
			}
		}
		if t.Placement != nil {
			t.Placement.MaxReplicas = 0
		}
	}
}
