package compose

import (
	"cmp"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/cli/opts"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/template"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
)

const defaultNetwork = "default"

// converter turns a Compose service, after normalizeservice.go has processed it, into a Swarm service spec. Defaults
// and the order of lists match docker stack deploy, because any difference would replace the tasks that it has started.
// Errors are recorded with c.fail, and c.at gives the file and line of a key.
type converter struct {
	service
	stackName string
}

func (c *converter) spec() swarm.ServiceSpec {
	d := c.Deploy
	spec := swarm.ServiceSpec{
		Annotations: swarm.Annotations{
			Name: ServiceName(c.stackName, c.Name), Labels: stackLabels(c.stackName, d.Labels),
		},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: c.container(), Networks: c.attachments(),
			Resources: c.resources(), RestartPolicy: c.restartPolicy(), Placement: placement(d.Placement),
		},
		Mode: c.mode(), EndpointSpec: c.endpoint(),
		UpdateConfig: updateConfig(d.UpdateConfig), RollbackConfig: updateConfig(d.RollbackConfig),
	}
	spec.Labels[LabelImage] = c.image(c.stackName)
	c.addAliasLabel(spec.Labels)
	c.moveServiceLabels(spec.Labels, spec.TaskTemplate.ContainerSpec.Labels)
	if l := c.Logging; l != nil {
		spec.TaskTemplate.LogDriver = &swarm.Driver{Name: l.Driver, Options: l.Options}
	}
	template.EscapeForeign(&spec)
	return spec
}

func (c *converter) container() *swarm.ContainerSpec {
	out := &swarm.ContainerSpec{
		Image: c.image(c.stackName), Command: c.Entrypoint, Args: c.Command, Dir: c.WorkingDir, User: c.User,
		Hostname: c.Hostname, Labels: stackLabels(c.stackName, c.Labels), Mounts: c.allMounts(),
		Init: c.Init, ReadOnly: c.ReadOnly, TTY: c.Tty, OpenStdin: c.StdinOpen, Privileges: &swarm.Privileges{},
		StopSignal: c.StopSignal, StopGracePeriod: (*time.Duration)(c.StopGracePeriod), Healthcheck: c.healthCheck(),
		Sysctls: c.Sysctls, OomScoreAdj: c.OomScoreAdj, Isolation: container.Isolation(c.Isolation),
	}
	out.CapabilityAdd, out.CapabilityDrop = opts.EffectiveCapAddCapDrop(c.CapAdd, c.CapDrop)
	for name, value := range c.Environment {
		if value != nil {
			name += "=" + *value
		}
		out.Env = append(out.Env, name)
	}
	slices.Sort(out.Env)
	for _, item := range c.extraHosts() {
		host, address, _ := strings.Cut(item, ":")
		out.Hosts = append(out.Hosts, address+" "+host)
	}
	if c.DNS != nil || c.DNSSearch != nil {
		out.DNSConfig = &swarm.DNSConfig{Nameservers: c.DNS, Search: c.DNSSearch}
	}
	for _, name := range sortedKeys(c.Ulimits) {
		u := orZero(c.Ulimits[name])
		if c.Ulimits[name] == nil || len(mapping(mapping(c.raw["ulimits"])[name])) == 1 {
			c.fail(c.at("ulimits", name), "must be a number, or have the keys soft and hard")
		}
		soft, hard := int64(cmp.Or(u.Single, u.Soft)), int64(cmp.Or(u.Single, u.Hard))
		out.Ulimits = append(out.Ulimits, &container.Ulimit{Name: name, Soft: soft, Hard: hard})
	}
	c.addFiles(out)
	c.addOptions(out)
	return out
}

// addOptions sets group_add, dns_opt and security_opt.
func (c *service) addOptions(out *swarm.ContainerSpec) {
	out.Groups = append(out.Groups, c.GroupAdd...)
	if len(c.DNSOpts) > 0 {
		ensure(&out.DNSConfig).Options = c.DNSOpts
	}
	if len(c.SecurityOpt) > 0 {
		p := c.privileges
		p.CredentialSpec = orZero(out.Privileges).CredentialSpec
		out.Privileges = &p
	}
}

// refer returns the name in the cluster of a network, volume, secret or config that the service uses.
func (c *converter) refer(section, key string) string {
	if _, ok := mapping(c.stack.model[section])[key]; !ok && (section != "networks" || key != defaultNetwork) {
		c.fail(c.item(section, key), "undefined %s %q\nDeclare it under the top-level key %s.",
			strings.TrimSuffix(section, "s"), key, section)
	}
	return c.stack.nameOf(c.stackName, section, key)
}

// addFiles sets secrets, configs and credential_spec.
func (c *converter) addFiles(out *swarm.ContainerSpec) {
	target := func(r model.FileReferenceConfig) *swarm.SecretReferenceFileTarget {
		return &swarm.SecretReferenceFileTarget{
			Name: cmp.Or(r.Target, r.Source), UID: cmp.Or(r.UID, "0"), GID: cmp.Or(r.GID, "0"),
			Mode: os.FileMode(*cmp.Or(r.Mode, new(model.FileMode(0o444)))),
		}
	}
	for _, r := range c.Secrets {
		name, file := c.refer("secrets", r.Source), target(model.FileReferenceConfig(r))
		out.Secrets = append(out.Secrets, &swarm.SecretReference{SecretID: name, SecretName: name, File: file})
	}
	for _, r := range c.Configs {
		name := c.refer("configs", r.Source)
		file := (*swarm.ConfigReferenceFileTarget)(target(model.FileReferenceConfig(r)))
		out.Configs = append(out.Configs, &swarm.ConfigReference{ConfigID: name, ConfigName: name, File: file})
	}
	switch x := orZero(c.CredentialSpec); {
	case x.Config+x.File+x.Registry != cmp.Or(x.Config, x.File, x.Registry):
		c.fail(c.at("credential_spec"), "set only one of config, file and registry")
	case x.Config != "":
		name, runtime := c.refer("configs", x.Config), &swarm.ConfigReferenceRuntimeTarget{}
		out.Configs = append(out.Configs, &swarm.ConfigReference{ConfigID: name, ConfigName: name, Runtime: runtime})
		out.Privileges.CredentialSpec = &swarm.CredentialSpec{Config: name}
	case x.File+x.Registry != "":
		out.Privileges.CredentialSpec = &swarm.CredentialSpec{File: x.File, Registry: x.Registry}
	}
	sortBy(out.Secrets, func(r *swarm.SecretReference) string { return r.SecretName })
	sortBy(out.Configs, func(r *swarm.ConfigReference) string { return r.ConfigName })
}

func (c *converter) allMounts() []mount.Mount {
	return each(slices.Concat(c.Volumes, c.executable), c.mount)
}

func (c *converter) mount(v model.ServiceVolumeConfig) mount.Mount {
	m := mount.Mount{
		Type: mount.Type(v.Type), Source: v.Source, Target: v.Target,
		ReadOnly: v.ReadOnly, Consistency: mount.Consistency(v.Consistency),
	}
	if m.Type == mount.TypeBind {
		m.Source = pathname.ForNode(c.stack.system, v.Source)
	}
	at := func() place {
		p := c.item("volumes", v.Target)
		p.path = strings.TrimSuffix(p.path, ".target") // the target only finds the item
		return p
	}
	if m.Type == mount.TypeImage {
		c.stack.noteOnce(at(), "mounts of type image are not supported, so the stack cannot be deployed; "+
			"add the files to the service's image with COPY --from, or use a volume")
	}
	switch {
	case v.Bind != nil && m.Type != mount.TypeBind, v.Volume != nil && m.Type != mount.TypeVolume,
		v.Tmpfs != nil && m.Type != mount.TypeTmpfs, v.Image != nil && m.Type != mount.TypeImage:
		c.fail(at(),
			"the type is %s, but there are options for another type (under bind, volume, tmpfs or image): "+
				"remove them, or change the type", v.Type)
	case v.Source != "" && m.Type == mount.TypeTmpfs:
		c.fail(at(), "a mount of type tmpfs cannot have a source: remove the key source")
	case v.Source == "" && m.Type != mount.TypeTmpfs && m.Type != mount.TypeVolume:
		c.fail(at(), "a mount of type %s needs a source: add the key source", v.Type)
	case v.Bind != nil:
		m.BindOptions = bindOptions(v.Bind)
	case v.Tmpfs != nil:
		m.TmpfsOptions = &mount.TmpfsOptions{SizeBytes: int64(v.Tmpfs.Size), Mode: os.FileMode(v.Tmpfs.Mode)}
		if v.Tmpfs.Extensions[execItem] != nil {
			m.TmpfsOptions.Options = [][]string{{"exec"}}
		}
	case v.Image != nil:
		m.ImageOptions = &mount.ImageOptions{Subpath: v.Image.SubPath}
	case m.Type == mount.TypeCluster:
		if m.ClusterOptions = new(mount.ClusterOptions); !strings.HasPrefix(v.Source, "group:") {
			m.Source = c.refer("volumes", v.Source)
		}
	case m.Type == mount.TypeVolume && v.Source != "":
		m.Source = c.refer("volumes", v.Source)
		m.VolumeOptions = &mount.VolumeOptions{NoCopy: orZero(v.Volume).NoCopy, Subpath: orZero(v.Volume).Subpath}
		declared := c.stack.volumes[v.Source]
		if !declared.External {
			m.VolumeOptions.Labels = stackLabels(c.stackName, declared.Labels)
		}
		if declared.Driver != "" || declared.DriverOpts != nil {
			m.VolumeOptions.DriverConfig = &mount.Driver{Name: declared.Driver, Options: declared.DriverOpts}
		}
	}
	return m
}

func (c *converter) healthCheck() *container.HealthConfig {
	h := c.HealthCheck
	switch {
	case h == nil:
		return nil
	case h.Disable:
		return &container.HealthConfig{Test: []string{"NONE"}}
	case len(h.Test) > 0 && !slices.Contains([]string{"CMD", "CMD-SHELL", "NONE"}, h.Test[0]):
		c.stack.note(c.at("healthcheck", "test"), "Docker Engine does not run this test: begin the list with CMD")
	case c.isMerged("healthcheck.test"):
		c.stack.noteOnce(c.at("healthcheck", "test"), "replaces the test set in an earlier file or extended service; "+
			"docker stack deploy would join the two")
	}
	return &container.HealthConfig{
		Test: h.Test, Retries: int(orZero(h.Retries)),
		Interval: time.Duration(orZero(h.Interval)), Timeout: time.Duration(orZero(h.Timeout)),
		StartPeriod: time.Duration(orZero(h.StartPeriod)), StartInterval: time.Duration(orZero(h.StartInterval)),
	}
}

func (c *service) networksOrDefault() map[string]*model.ServiceNetworkConfig {
	if len(c.Networks) == 0 && c.NetworkMode == "" {
		return map[string]*model.ServiceNetworkConfig{defaultNetwork: nil}
	}
	return c.Networks
}

func (c *converter) attachments() (out []swarm.NetworkAttachmentConfig) {
	if c.NetworkMode != "" {
		return []swarm.NetworkAttachmentConfig{{Target: c.NetworkMode}}
	}
	for _, key := range sortedKeys(c.networksOrDefault()) {
		n, name := orZero(c.Networks[key]), c.refer("networks", key)
		if container.NetworkMode(name).IsUserDefined() { // host and bridge have no aliases
			n.Aliases = slices.Concat(n.Aliases, c.aliasesOn(key))
		}
		if key := "networks." + key + ".aliases"; c.isMerged(key) {
			c.stack.noteOnce(c.at(key), "added to the aliases of an earlier file or extended service; "+
				"docker stack deploy would replace them")
		}
		out = append(out, swarm.NetworkAttachmentConfig{Target: name, Aliases: n.Aliases, DriverOpts: n.DriverOpts})
	}
	sortBy(out, func(a swarm.NetworkAttachmentConfig) string { return a.Target })
	return out
}

func (c *converter) endpoint() *swarm.EndpointSpec {
	ports := each(c.Ports, portConfig)
	sortBy(ports, func(p swarm.PortConfig) uint32 { return p.PublishedPort })
	return &swarm.EndpointSpec{Mode: swarm.ResolutionMode(strings.ToLower(c.Deploy.EndpointMode)), Ports: ports}
}

func portConfig(normalized model.ServicePortConfig) swarm.PortConfig {
	addr, _ := cluster.ParseHostAddress(normalized.HostIP)
	return cluster.WithHostAddress(swarm.PortConfig{
		TargetPort: normalized.Target, PublishedPort: portNumber(normalized.Published),
		Protocol: swarm.PortConfigProtocol(normalized.Protocol), PublishMode: swarm.PortConfigPublishMode(normalized.Mode),
	}, addr)
}

func portNumber(normalized string) uint32 {
	n, _ := strconv.ParseUint(normalized, 10, 16)
	return uint32(n)
}

func (c *converter) mode() (m swarm.ServiceMode) {
	var replicas *uint64
	if n := c.Deploy.Replicas; n != nil {
		if replicas = new(uint64(*n)); *n < 0 {
			c.fail(c.at("deploy", "replicas"), "the number of replicas must not be negative")
		} else if strings.HasPrefix(c.Deploy.Mode, "global") {
			c.fail(c.at("deploy", "replicas"), "replicas can only be used with replicated or replicated-job mode")
		}
	}
	switch mode := c.Deploy.Mode; mode {
	case "", "replicated":
		m.Replicated = &swarm.ReplicatedService{Replicas: replicas}
	case "replicated-job":
		m.ReplicatedJob = &swarm.ReplicatedJob{MaxConcurrent: replicas, TotalCompletions: replicas}
	case "global":
		m.Global = &swarm.GlobalService{}
	case "global-job":
		m.GlobalJob = &swarm.GlobalJob{}
	default:
		c.fail(c.at("deploy", "mode"), "unknown mode %q: use replicated, global, replicated-job or global-job", mode)
	}
	return m
}

func (c *converter) restartPolicy() *swarm.RestartPolicy {
	if p := c.Deploy.RestartPolicy; p != nil {
		if !slices.Contains([]string{"", "any", "on-failure", "none"}, p.Condition) {
			c.fail(c.at("deploy.restart_policy.condition"),
				"unknown condition %q: use any, on-failure or none", p.Condition)
		}
		return &swarm.RestartPolicy{
			Condition: swarm.RestartPolicyCondition(p.Condition), MaxAttempts: p.MaxAttempts,
			Delay: (*time.Duration)(p.Delay), Window: (*time.Duration)(p.Window),
		}
	}
	switch p, err := opts.ParseRestartPolicy(c.Restart); {
	case p.IsAlways(), p.IsUnlessStopped():
		return &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionAny}
	case p.IsOnFailure():
		attempts := uint64(p.MaximumRetryCount)
		return &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionOnFailure, MaxAttempts: &attempts}
	case err != nil || !p.IsNone():
		c.fail(c.at("restart"), "unknown restart policy %q: use no, always, unless-stopped or on-failure", c.Restart)
	}
	return nil
}

func (c *converter) resources() *swarm.ResourceRequirements {
	out := &swarm.ResourceRequirements{}
	cpus := func(r *model.Resource) int64 {
		n, err := opts.ParseCPUs(decimal(r.NanoCPUs))
		if err != nil {
			c.fail(c.at("deploy", "resources"), "invalid number of CPUs %s: %v; write a number such as 0.5 or 1.25",
				decimal(r.NanoCPUs), err)
		}
		return n
	}
	if r := c.Deploy.Resources.Limits; r != nil {
		out.Limits = &swarm.Limit{NanoCPUs: cpus(r), MemoryBytes: int64(r.MemoryBytes), Pids: r.Pids}
	}
	if r := c.Deploy.Resources.Reservations; r != nil {
		generic := each(r.GenericResources, func(g model.GenericResource) (to swarm.GenericResource) {
			d := orZero(g.DiscreteResourceSpec)
			to.DiscreteResourceSpec = &swarm.DiscreteGenericResource{Kind: d.Kind, Value: d.Value}
			return to
		})
		out.Reservations = &swarm.Resources{
			NanoCPUs: cpus(r), MemoryBytes: int64(r.MemoryBytes), GenericResources: generic,
		}
	}
	return out
}

// decimal returns the shortest form of a number, so that 0.1 is not 0.10000000149.
func decimal(n model.NanoCPUs) string { return strconv.FormatFloat(float64(n), 'f', -1, 32) }

func placement(p model.Placement) *swarm.Placement {
	preferences := each(p.Preferences, func(p model.PlacementPreferences) swarm.PlacementPreference {
		return swarm.PlacementPreference{Spread: &swarm.SpreadOver{SpreadDescriptor: p.Spread}}
	})
	return &swarm.Placement{Constraints: p.Constraints, Preferences: preferences, MaxReplicas: p.MaxReplicas}
}

func updateConfig(u *model.UpdateConfig) *swarm.UpdateConfig {
	if u == nil {
		return nil
	}
	return &swarm.UpdateConfig{
		Parallelism: *cmp.Or(u.Parallelism, new(uint64(1))), Order: u.Order, Delay: time.Duration(u.Delay),
		FailureAction: u.FailureAction, MaxFailureRatio: u.MaxFailureRatio, Monitor: time.Duration(u.Monitor),
	}
}

func orZero[T any](p *T) T { return *ensure(&p) }

func sortBy[T any, K cmp.Ordered](list []T, key func(T) K) {
	slices.SortStableFunc(list, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
}
