package docker

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-connections/nat"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/template"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
)

// Node has the properties of a node that the configuration of its containers depends on.
type Node struct {
	// ID is the node's id.
	ID string
	// Description has the host name and platform for templates.
	Description swarm.NodeDescription
	// FixedAddresses is set if containers get the addresses that the managers allocated. It is not set on a node
	// without a data plane. There the engine chooses addresses, and other nodes cannot reach them.
	FixedAddresses bool
	// Files is the directory with the secrets and configs of tasks; see [Files].
	Files string
	// Socket is the path of the daemon's socket; "" if the engine's containers cannot mount it.
	Socket string
	// DiscoverSocket is the same for containers with miniswarm.socket=discover.
	DiscoverSocket string
	// Allowed has the special rights that the node's containers may have.
	Allowed cluster.Allowance
	// Names is set if the node has a DNS server for its containers.
	Names bool
	// Resolver is the address of that DNS server for this container; invalid if none of its networks has DNS.
	Resolver netip.Addr
}

// Translate returns the container of a task (swarm-semantics.md, 12.5). networks has the engine's name of every
// network of the task, by id. Reservations are used by the scheduler only. Containers have no restart policy,
// because the managers restart tasks.
//
// networks needs no entry for host, bridge and none, which every engine has.
func Translate(t *cluster.Task, n Node, networks map[string]string) (*engineclient.Container, error) {
	if err := Validate(t); err != nil {
		return nil, err
	}
	spec := t.Spec.ContainerSpec
	if os := n.Description.Platform.OS; os == "linux" && !spec.Isolation.IsDefault() {
		return nil, fmt.Errorf("invalid isolation '%s' on %s", spec.Isolation, os)
	}
	x, err := expand(t, n)
	if err != nil {
		return nil, err
	}
	extras, err := specialRights(spec, n.Allowed)
	if err != nil {
		return nil, err
	}
	useReservedGPUs(extras.GPUs, t)
	ports, bindings := hostPorts(t)
	c := &engineclient.Container{
		Name: t.FullName(),
		Config: container.Config{
			Image:        imageref.Short(engineclient.ImageName(spec.Image)),
			Labels:       labels(t, n.ID),
			Env:          append(x.env, resourceEnv(t.GenericResources)...),
			Hostname:     x.hostname,
			Domainname:   spec.Labels[cluster.LabelDomainname],
			WorkingDir:   spec.Dir,
			User:         spec.User,
			Tty:          spec.TTY,
			OpenStdin:    spec.OpenStdin,
			StopSignal:   spec.StopSignal,
			Healthcheck:  spec.Healthcheck,
			ExposedPorts: ports,
		},
		Host: container.HostConfig{
			Resources:      limits(t, extras, n.Description.Resources),
			Privileged:     extras.Privileged,
			Runtime:        extras.Runtime,
			Mounts:         append(x.mounts, secretMounts(spec, filepath.Join(n.Files, t.ID))...),
			PortBindings:   bindings,
			LogConfig:      logConfig(t),
			Init:           spec.Init,
			Isolation:      spec.Isolation,
			GroupAdd:       spec.Groups,
			ReadonlyRootfs: spec.ReadOnly,
			CapAdd:         spec.CapabilityAdd,
			CapDrop:        spec.CapabilityDrop,
			Sysctls:        maps.Clone(spec.Sysctls),
			ExtraHosts:     extraHosts(spec.Hosts),
			OomScoreAdj:    int(spec.OomScoreAdj),
			SecurityOpt:    securityOptions(spec.Privileges),
		},
	}
	if cluster.HasHostPID(spec) { // specialRights has checked that the node allows it
		c.Host.PidMode = "host"
	}
	if o := t.OneOff; o != nil {
		c.Config.StdinOnce = spec.OpenStdin && !o.Detached // the end of the client's input ends the container's
		c.Host.ConsoleSize = [2]uint{uint(o.Height), uint(o.Width)}
	}
	if slices.Equal(spec.Command, []string{""}) {
		// The engine reads both forms as no entrypoint, but keeps the image's command only with this one.
		c.Config.Entrypoint = []string{}
	} else if len(spec.Command) > 0 {
		c.Config.Entrypoint = slices.Clone(spec.Command)
	}
	if len(spec.Args) > 0 {
		c.Config.Cmd = slices.Clone(spec.Args)
	}
	if spec.StopGracePeriod != nil {
		// Swarm uses the grace period only when it stops the container itself. Here it is also set on the container,
		// so that 'docker stop' and an engine that shuts down use it as well.
		seconds := int(spec.StopGracePeriod.Seconds())
		c.Config.StopTimeout = &seconds
	}
	if d := spec.DNSConfig; d != nil {
		c.Host.DNS, c.Host.DNSSearch, c.Host.DNSOptions = d.Nameservers, d.Search, d.Options
	}
	if err := connect(c, t, n, networks); err != nil {
		return nil, err
	}
	if n.Resolver.IsValid() && len(c.Networks) > 0 {
		c.Host.DNS = []string{n.Resolver.String()} // it forwards other queries to the servers in the spec
	}
	return c, nil
}

// Validate returns an error if this package can never run the task. Such a task is rejected. The errors have Swarm's
// texts.
func Validate(t *cluster.Task) error {
	hasOtherRuntime := t.Spec.Runtime != "" && t.Spec.Runtime != swarm.RuntimeContainer
	switch {
	case hasOtherRuntime, t.Spec.ContainerSpec == nil:
		return fmt.Errorf("unsupported runtime %q: nodes run tasks of type container", t.Spec.Runtime)
	case t.Spec.ContainerSpec.Image == "":
		return errors.New("ContainerSpec: image reference must be provided")
	}
	if err := validateSecretFiles(t.Spec.ContainerSpec); err != nil {
		return err
	}
	for _, m := range t.Spec.ContainerSpec.Mounts {
		// Templates are validated after they were expanded.
		if strings.Contains(m.Source+m.Target, "{{") {
			continue
		}
		if err := validateMount(m); err != nil {
			return err
		}
	}
	return nil
}

func validateMount(m mount.Mount) error {
	if !hasValidTarget(m) {
		return fmt.Errorf("invalid mount target, must be an absolute path: %s", m.Target)
	}
	switch m.Type {
	case mount.TypeBind:
		if !filepath.IsAbs(m.Source) {
			return fmt.Errorf("invalid bind mount source, must be an absolute path: %s", m.Source)
		}
	case mount.TypeVolume:
		if filepath.IsAbs(m.Source) {
			return fmt.Errorf("invalid volume mount source, must not be an absolute path: %s", m.Source)
		}
	case mount.TypeTmpfs:
		if m.Source != "" {
			return errors.New("invalid tmpfs source, source must be empty")
		}
	case mount.TypeNamedPipe:
		if m.Source == "" {
			return errors.New("invalid npipe source, source must not be empty; named pipes exist only on Windows: " +
				"remove the service's mount with type=npipe")
		}
	default:
		return fmt.Errorf("invalid mount type: %s; miniswarm supports the types volume, bind and tmpfs", m.Type)
	}
	return nil
}

func hasValidTarget(m mount.Mount) bool {
	if m.Target == "" {
		return false
	}
	return m.Type == mount.TypeNamedPipe || filepath.IsAbs(m.Target)
}

func labels(t *cluster.Task, nodeID string) map[string]string {
	out := make(map[string]string, len(t.Spec.ContainerSpec.Labels)+6)
	maps.Copy(out, t.Spec.ContainerSpec.Labels)
	out[engineclient.LabelTask] = ""
	out[engineclient.LabelTaskID] = t.ID
	out[engineclient.LabelTaskName] = t.FullName()
	out[engineclient.LabelNodeID] = nodeID
	out[engineclient.LabelServiceID] = t.Owner()
	out[engineclient.LabelServiceName] = t.ServiceAnnotations.Name
	return out
}

// resourceEnv returns the environment variables with the generic resources of the task:
// DOCKER_RESOURCE_KIND=VALUE[,VALUE].
func resourceEnv(rs []swarm.GenericResource) []string {
	values := map[string][]string{}
	for _, r := range rs {
		switch {
		case r.NamedResourceSpec != nil:
			values[r.NamedResourceSpec.Kind] = append(values[r.NamedResourceSpec.Kind], r.NamedResourceSpec.Value)
		case r.DiscreteResourceSpec != nil:
			kind := r.DiscreteResourceSpec.Kind
			values[kind] = append(values[kind], strconv.FormatInt(r.DiscreteResourceSpec.Value, 10))
		}
	}
	var env []string
	for _, kind := range slices.Sorted(maps.Keys(values)) {
		env = append(env, "DOCKER_RESOURCE_"+strings.ToUpper(kind)+"="+strings.Join(values[kind], ","))
	}
	return env
}

// specialRights returns the special rights that a service asks for, such as privileged mode. It returns an error if
// the node does not allow one of them. The scheduler checks this too, but the node decides.
func specialRights(spec *swarm.ContainerSpec, allowed cluster.Allowance) (cluster.Extras, error) {
	x, err := cluster.ParseExtras(spec.Labels)
	if err != nil {
		return x, err
	}
	need := cluster.Needs(spec)
	if allowed.Covers(need) {
		return x, nil
	}
	var missing []string
	if need.Privileged && !allowed.Privileged {
		missing = append(missing, "privileged containers")
	}
	if need.Devices && !allowed.Devices {
		missing = append(missing, "devices")
	}
	if need.GPUs && !allowed.GPUs {
		missing = append(missing, "GPUs")
	}
	return x, fmt.Errorf("this node does not allow %s; "+
		"to change that, see --allow in 'miniswarm node update --help'", strings.Join(missing, ", "))
}

// useReservedGPUs replaces counts by the GPUs that the task has reserved. The engine would always count from GPU 0.
func useReservedGPUs(requests []container.DeviceRequest, t *cluster.Task) {
	_, ids := cluster.DeclaredGPUs(t.GenericResources)
	for i, r := range requests {
		if 0 < r.Count && r.Count <= len(ids) {
			requests[i].Count, requests[i].DeviceIDs, ids = 0, ids[:r.Count], ids[r.Count:]
		}
	}
}

func limits(t *cluster.Task, x cluster.Extras, node swarm.Resources) container.Resources {
	r := container.Resources{Ulimits: t.Spec.ContainerSpec.Ulimits, Devices: x.Devices, DeviceRequests: x.GPUs}
	if t.Spec.Resources == nil || t.Spec.Resources.Limits == nil {
		return r
	}
	l := t.Spec.Resources.Limits
	r.NanoCPUs, r.Memory = l.NanoCPUs, l.MemoryBytes
	if node.NanoCPUs > 0 {
		// The engine refuses a limit above its CPUs, and cgroup v1 one above that of a node which is itself limited.
		r.NanoCPUs = min(r.NanoCPUs, node.NanoCPUs)
	}
	if l.Pids > 0 {
		pids := l.Pids
		r.PidsLimit = &pids
	}
	return r
}

func logConfig(t *cluster.Task) container.LogConfig {
	if t.OneOff != nil && !t.OneOff.Detached {
		return container.LogConfig{Type: "none"} // its output, which may be a database dump, is only for its command
	}
	if t.Spec.LogDriver == nil {
		return container.LogConfig{}
	}
	return container.LogConfig{Type: t.Spec.LogDriver.Name, Config: maps.Clone(t.Spec.LogDriver.Options)}
}

// extraHosts converts lines of a hosts file, "IP name [alias...]", to "name:IP". Aliases are dropped, as in Swarm.
func extraHosts(lines []string) []string {
	var out []string
	for _, l := range lines {
		if f := strings.Fields(l); len(f) > 1 {
			out = append(out, f[1]+":"+f[0])
		}
	}
	return out
}

func securityOptions(p *swarm.Privileges) []string {
	if p == nil {
		return nil
	}
	var out []string
	if c := p.CredentialSpec; c != nil {
		switch {
		case c.Registry != "":
			out = append(out, "credentialspec=registry://"+c.Registry)
		case c.File != "":
			out = append(out, "credentialspec=file://"+c.File)
		}
	}
	if s := p.SELinuxContext; s != nil {
		if s.Disable {
			out = append(out, "label=disable")
		}
		for _, kv := range [][2]string{{"user", s.User}, {"role", s.Role}, {"level", s.Level}, {"type", s.Type}} {
			if kv[1] != "" {
				out = append(out, "label="+kv[0]+":"+kv[1])
			}
		}
	}
	if s := p.Seccomp; s != nil {
		switch s.Mode {
		case swarm.SeccompModeUnconfined:
			out = append(out, "seccomp=unconfined")
		case swarm.SeccompModeCustom:
			out = append(out, "seccomp="+string(s.Profile))
		}
	}
	if a := p.AppArmor; a != nil && a.Mode == swarm.AppArmorModeDisabled {
		out = append(out, "apparmor=unconfined")
	}
	if p.NoNewPrivileges {
		out = append(out, "no-new-privileges=true")
	}
	return out
}

// hostPorts returns the port mappings of ports that are published in host mode. The data plane publishes all others.
func hostPorts(t *cluster.Task) (nat.PortSet, nat.PortMap) {
	var set nat.PortSet
	var bindings nat.PortMap
	for _, p := range endpointPorts(t) {
		if p.PublishMode != swarm.PortConfigPublishModeHost {
			continue
		}
		port := containerPort(p)
		var binding nat.PortBinding
		if addr := cluster.HostAddress(p); addr.IsValid() {
			binding.HostIP = addr.String()
		}
		if p.PublishedPort != 0 {
			binding.HostPort = strconv.FormatUint(uint64(p.PublishedPort), 10)
		}
		if set == nil {
			set, bindings = nat.PortSet{}, nat.PortMap{}
		}
		set[port] = struct{}{}
		bindings[port] = append(bindings[port], binding)
	}
	return set, bindings
}

func endpointPorts(t *cluster.Task) []swarm.PortConfig {
	switch {
	case t.Endpoint == nil:
		return nil
	case len(t.Endpoint.Ports) > 0:
		return t.Endpoint.Ports
	}
	return t.Endpoint.Spec.Ports
}

func containerPort(p swarm.PortConfig) nat.Port {
	return nat.Port(strconv.FormatUint(uint64(p.TargetPort), 10) + "/" + string(cluster.Transport(p)))
}

// connect sets the container's networks.
func connect(c *engineclient.Container, t *cluster.Task, n Node, networks map[string]string) error {
	for _, a := range t.NetworksAttachments {
		if name, ok := bridges.Predefined(a.Network); ok {
			if cluster.HasNodeNetworks(t.Spec.ContainerSpec) {
				return fmt.Errorf("a service on the network %s can join no other network; remove one of them", name)
			}
			// As in Swarm, the task is on this network and on no other.
			c.Host.NetworkMode = container.NetworkMode(name)
			c.Networks = nil
			return nil
		}
		name, ok := networks[a.Network.ID]
		if !ok {
			return fmt.Errorf("network %s of task %s is not on this node; "+
				"if this repeats, run 'miniswarm doctor' on the node", a.Network.Spec.Name, t.ID)
		}
		var e network.EndpointSettings
		for _, cfg := range t.Spec.Networks {
			if cfg.Target == a.Network.ID || cfg.Target == a.Network.Spec.Name {
				// With a DNS server for the network, the engine's response would have the local replica only.
				if !n.Names || bridges.IsLocal(a.Network) {
					e.Aliases = slices.Clone(cfg.Aliases)
				}
				e.DriverOpts = maps.Clone(cfg.DriverOpts)
			}
		}
		if n.FixedAddresses {
			for _, text := range a.Addresses {
				p, err := netip.ParsePrefix(text)
				if err != nil {
					return fmt.Errorf("the address %q of task %s on network %s is not in the form ADDRESS/BITS; "+
						"this is a bug in miniswarm, please report it", text, t.ID, a.Network.Spec.Name)
				}
				if p.Addr().Is4() {
					e.IPAMConfig = &network.EndpointIPAMConfig{IPv4Address: p.Addr().String()}
				}
			}
		}
		c.Networks = append(c.Networks, engineclient.Connection{Network: name, Endpoint: e})
	}
	attachments := slices.Concat(t.NetworksAttachments, joinNodeNetworks(c, t))
	if len(c.Networks) > 0 {
		c.Host.NetworkMode = container.NetworkMode(c.Networks[0].Network)
	}
	if len(c.Networks) > 1 {
		relaxSourceCheck(c)
	}
	orderInterfaces(c, attachments)
	return nil
}

// relaxSourceCheck lets a container with several networks receive connections from the routing mesh, which keeps the
// client's address. The container's default route may lead through another network than ingress (see
// gatewayPriority). If the container inherits the host's strict source check (rp_filter=1), the kernel
// would drop such packets. Value 2 accepts a source that is reachable through any interface. The kernel uses the
// larger of the values for "all" and for the interface.
func relaxSourceCheck(c *engineclient.Container) {
	const key = "net.ipv4.conf.all.rp_filter"
	if _, set := c.Host.Sysctls[key]; set {
		return
	}
	if c.Host.Sysctls == nil {
		c.Host.Sysctls = map[string]string{}
	}
	c.Host.Sysctls[key] = "2"
}

// templateContext returns the values that a task's templates may use.
func templateContext(t *cluster.Task, n Node) template.Context {
	return template.ContextOf(t, n.ID, n.Description)
}

// expanded has the fields of a spec that may contain templates, after their expansion.
type expanded struct {
	env      []string
	hostname string
	mounts   []mount.Mount
}

// expand expands the templates of a task and validates the resulting mounts.
func expand(t *cluster.Task, n Node) (expanded, error) {
	data := templateContext(t, n)
	f, err := data.Expand(t.Spec.ContainerSpec)
	if err != nil {
		return expanded{}, err
	}
	for _, m := range f.Mounts {
		if err := validateMount(m); err != nil {
			return expanded{}, err
		}
	}
	mounts, err := withDaemonSocket(f.Mounts, t.Spec.ContainerSpec, n)
	return expanded{f.Env, f.Hostname, mounts}, err
}
