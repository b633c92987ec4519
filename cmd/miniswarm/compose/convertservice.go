package compose

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"
	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-connections/nat"
	"github.com/docker/go-units"
	"github.com/google/shlex"

	"github.com/miniswarm/miniswarm/cluster"
)

// service is a service while it is converted.
type service struct {
	*model.ServiceConfig
	stack *Stack
	raw   map[string]any
	out   types.ServiceConfig
	err   error // the first one
}

func (c *service) at(keys ...string) place {
	return c.stack.find(append([]string{"services", c.Name}, keys...)...)
}

func (c *service) item(key, word string) place {
	return c.stack.findWord(word, "services", c.Name, key)
}

// isMerged reports whether several files have the key.
func (c *service) isMerged(key string) bool { return len(c.stack.findAll("services", c.Name, key)) > 1 }

func (c *service) fail(at place, format string, args ...any) {
	c.err = cmp.Or(c.err, error(at.error(fmt.Sprintf(format, args...))))
}

// decodeService returns a service of the model in compose-go's type.
func decodeService(raw map[string]any) (*model.ServiceConfig, error) {
	raw = maps.Clone(raw)
	maps.DeleteFunc(raw, func(key string, _ any) bool { return isIgnored("services.*." + key) })
	for _, key := range shortLists {
		if _, isList := raw[key].([]any); raw[key] == "" {
			delete(raw, key)
		} else if !isList && raw[key] != nil {
			raw[key] = []any{fmt.Sprint(raw[key])}
		}
	}
	for _, key := range []string{"command", "entrypoint"} {
		// Compose refuses a command with brackets outside of quotes; docker stack deploy takes it.
		if text, ok := raw[key].(string); ok && new(model.ShellCommand).DecodeMapstructure(text) != nil {
			if words, err := shlex.Split(text); err == nil {
				raw[key] = each(words, func(word string) any { return word })
			}
		}
	}
	svc := new(model.ServiceConfig)
	return svc, decode(raw, svc)
}

func each[From, To any](list []From, convert func(From) To) (out []To) {
	for _, item := range list {
		out = append(out, convert(item))
	}
	return out
}

// convertService adds a service to Config, if one of its profiles is active.
func (s *Stack) convertService(in *model.ServiceConfig, raw map[string]any) error {
	if !in.HasProfile(s.opts.Profiles) {
		return nil
	}
	c := &service{ServiceConfig: in, stack: s, raw: raw}
	if err := s.resolveEnvironment(in); err != nil {
		return err
	}
	c.out = types.ServiceConfig{
		Name: in.Name, Image: in.Image, Hostname: in.Hostname, User: in.User, WorkingDir: in.WorkingDir,
		Command: c.command("command", in.Command), Entrypoint: c.command("entrypoint", in.Entrypoint),
		Environment: types.MappingWithEquals(in.Environment), Labels: types.Labels(in.Labels),
		DNS: types.StringList(in.DNS), DNSSearch: types.StringList(in.DNSSearch), ExtraHosts: c.extraHosts(),
		CapAdd: in.CapAdd, CapDrop: in.CapDrop, SecurityOpt: in.SecurityOpt, Privileged: in.Privileged,
		Sysctls: types.Mapping(in.Sysctls), OomScoreAdj: in.OomScoreAdj, Isolation: in.Isolation,
		Init: in.Init, ReadOnly: in.ReadOnly, Tty: in.Tty, StdinOpen: in.StdinOpen,
		Restart: in.Restart, StopSignal: in.StopSignal, StopGracePeriod: (*types.Duration)(in.StopGracePeriod),
		Secrets: fileReferences[types.ServiceSecretConfig](c, "secrets", in.Secrets),
		Configs: fileReferences[types.ServiceConfigObjConfig](c, "configs", in.Configs),
		Deploy:  c.deploy(), HealthCheck: c.healthCheck(), Networks: c.networks(), Ports: c.ports(),
		Volumes: c.mounts(), Ulimits: c.ulimits(), Extras: extensions(raw),
	}
	if l := in.Logging; l != nil {
		c.out.Logging = &types.LoggingConfig{Driver: l.Driver, Options: l.Options}
	}
	if x := in.CredentialSpec; x != nil {
		c.out.CredentialSpec = types.CredentialSpecConfig{Config: x.Config, File: x.File, Registry: x.Registry}
	}
	for key, list := range map[string][]string{"group_add": in.GroupAdd, "dns_opt": in.DNSOpts} {
		if len(list) > 0 {
			c.out.Extras[key] = list
		}
	}
	c.addHostAccess()
	c.noteRestart()
	c.check()
	s.Config.Services = append(s.Config.Services, c.out)
	return c.err
}

func (c *service) check() {
	for _, name := range sortedKeys(c.raw) {
		if key := keysByPath["services.*."+name]; key != nil && key.Support == Refused {
			c.fail(c.at(name), "unsupported option: %s", key.Explanation)
		}
	}
	switch _, err := reference.ParseAnyReference(c.Image); {
	case c.Image == "" && c.raw["build"] != nil:
		c.fail(c.at(), "no image specified: build the image, push it to a registry, and add the key image")
	case c.Image == "":
		c.fail(c.at("image"), "service %s: no image specified", c.Name)
	case err != nil:
		c.fail(c.at("image"), "invalid image reference %q: %v", c.Image, err)
	}
}

// command splits a text as docker stack deploy does. Compose would drop the end of "get http://host/?a=1&b=2".
func (c *service) command(key string, words []string) types.ShellCommand {
	if text, ok := c.raw[key].(string); ok {
		if other, err := shlex.Split(text); err == nil && !slices.Equal(other, words) {
			c.stack.note(c.at(key), "split as by docker stack deploy, not as by Compose: ; & | < and > are passed to "+
				"the program, and # begins a comment; write a list, or use sh -c")
			return other
		}
	}
	return words
}

// extraHosts keeps the order of a list, which compose-go's type loses.
func (c *service) extraHosts() (hosts []string) {
	list, ok := c.raw["extra_hosts"].([]any)
	if !ok {
		return slices.Sorted(slices.Values(c.ExtraHosts.AsList(":")))
	}
	for _, item := range list {
		host, _ := model.NewHostsList([]string{fmt.Sprint(item)}) // the whole list has been decoded
		hosts = append(hosts, host.AsList(":")...)
	}
	return hosts
}

func fileReferences[
	To types.ServiceSecretConfig | types.ServiceConfigObjConfig,
	From model.ServiceSecretConfig | model.ServiceConfigObjConfig,
](c *service, key string, list []From) []To {
	seen := make(map[string]bool)
	return each(list, func(item From) To {
		in := model.FileReferenceConfig(item)
		out := types.FileReferenceConfig{Source: in.Source, Target: in.Target, UID: in.UID, GID: in.GID}
		if key == "secrets" && in.Target == "/run/secrets/"+in.Source && c.item(key, in.Target).value == "" {
			out.Target = "" // Compose's default, which Swarm spells in another way
		}
		if in.Mode != nil {
			out.Mode = new(uint32(*in.Mode))
		}
		if seen[in.Source] && c.isMerged(key) {
			c.stack.noteOnce(c.at(key), "merged by target; docker stack deploy keeps one item for each source")
		}
		seen[in.Source] = true
		return To(out)
	})
}

func (c *service) healthCheck() *types.HealthCheckConfig {
	h := c.HealthCheck
	switch {
	case h == nil:
		return nil
	case h.Disable:
		return &types.HealthCheckConfig{Disable: true}
	case len(h.Test) > 0 && !slices.Contains([]string{"CMD", "CMD-SHELL", "NONE"}, h.Test[0]):
		c.fail(c.at("healthcheck", "test"), "a list must begin with CMD, CMD-SHELL or NONE")
	case c.isMerged("healthcheck.test"):
		c.stack.noteOnce(c.at("healthcheck", "test"), "replaces the earlier test; docker stack deploy joins the two")
	}
	return &types.HealthCheckConfig{
		Test: types.HealthCheckTest(h.Test), Retries: h.Retries,
		Interval: (*types.Duration)(h.Interval), Timeout: (*types.Duration)(h.Timeout),
		StartPeriod: (*types.Duration)(h.StartPeriod), StartInterval: (*types.Duration)(h.StartInterval),
	}
}

func (c *service) ulimits() map[string]*types.UlimitsConfig {
	out := make(map[string]*types.UlimitsConfig)
	for _, name := range sortedKeys(c.Ulimits) {
		u := cmp.Or(c.Ulimits[name], &model.UlimitsConfig{})
		if c.Ulimits[name] == nil || len(mapping(mapping(c.raw["ulimits"])[name])) == 1 {
			c.fail(c.at("ulimits", name), "must be a number, or have the keys soft and hard")
		}
		out[name] = &types.UlimitsConfig{Single: u.Single, Soft: u.Soft, Hard: u.Hard}
	}
	return out
}

func (c *service) networks() map[string]*types.ServiceNetworkConfig {
	out := make(map[string]*types.ServiceNetworkConfig)
	for _, name := range sortedKeys(c.Networks) {
		out[name] = nil
		if n := c.Networks[name]; n != nil {
			out[name] = &types.ServiceNetworkConfig{Aliases: slices.Clip(n.Aliases), DriverOpts: n.DriverOpts}
		}
		if key := "networks." + name + ".aliases"; c.isMerged(key) {
			c.stack.noteOnce(c.at(key), "joined with the earlier aliases; docker stack deploy replaces them")
		}
	}
	return out
}

func (c *service) ports() (out []types.ServicePortConfig) {
	index := make(map[string]int) // in out, by published port and protocol
	seen := make(map[uint64]bool)
	for _, p := range c.Ports {
		if p.HostIP != "" {
			if at := c.item("ports", p.HostIP); !strings.HasSuffix(at.path, "host_ip") { // the long form has its note
				c.stack.note(at, "the address "+p.HostIP+" is ignored: "+openOnAllAddresses)
			}
		}
		first, last, err := nat.ParsePortRange(cmp.Or(p.Published, "0"))
		if err != nil {
			c.fail(c.item("ports", p.Published), "%q is neither a port nor a range of ports", p.Published)
		}
		for n := first; n <= last; n++ {
			port := types.ServicePortConfig{Mode: p.Mode, Target: p.Target, Published: uint32(n), Protocol: p.Protocol}
			key := fmt.Sprint(n, "/", cmp.Or(p.Protocol, "tcp"))
			if n == 0 {
				key += fmt.Sprint(p.Target)
			}
			// A cluster publishes a port once, on all addresses, so the later item wins.
			if i, ok := index[key]; ok && (out[i].Target == p.Target || c.isMerged("ports")) {
				out[i] = port
				continue
			}
			if seen[n] && len(c.stack.findAll("services", c.Name)) > 1 {
				c.stack.noteOnce(c.at("ports"),
					"all ports are kept; when it merges files, docker stack deploy keeps one for each published number")
			}
			index[key], seen[n], out = len(out), true, append(out, port)
		}
	}
	return out
}

// mounts returns the volumes, tmpfs and shm_size of a service.
func (c *service) mounts() (out []types.ServiceVolumeConfig) {
	index := func(target string) int {
		return slices.IndexFunc(out, func(v types.ServiceVolumeConfig) bool { return v.Target == path.Clean(target) })
	}
	for _, v := range c.Volumes {
		m := types.ServiceVolumeConfig{
			Type: v.Type, Source: v.Source, Target: path.Clean(v.Target),
			ReadOnly: v.ReadOnly, Consistency: v.Consistency,
		}
		if !path.IsAbs(m.Target) && !strings.HasPrefix(m.Target, "{{") {
			c.fail(c.item("volumes", v.Target), "the target %q must be an absolute path", v.Target)
		}
		if v.Bind != nil && v.Bind.Propagation != "" {
			m.Bind = &types.ServiceVolumeBind{Propagation: v.Bind.Propagation}
		}
		if v.Volume != nil && (v.Volume.NoCopy || v.Volume.Subpath != "") {
			m.Volume = &types.ServiceVolumeVolume{NoCopy: v.Volume.NoCopy, Subpath: v.Volume.Subpath}
		}
		if v.Tmpfs != nil {
			m.Tmpfs = &types.ServiceVolumeTmpfs{Size: int64(v.Tmpfs.Size)}
		}
		if v.Image != nil {
			m.Image = &types.ServiceVolumeImage{Subpath: v.Image.SubPath}
		}
		if i := index(m.Target); i >= 0 {
			out[i] = m
		} else {
			out = append(out, m)
		}
	}
	addTmpfs := func(key, target string, size int64) {
		if index(target) >= 0 {
			c.stack.note(c.at(key), "ignored for "+target+": another mount has this target")
			return
		}
		m := types.ServiceVolumeConfig{Type: "tmpfs", Target: path.Clean(target)}
		if size > 0 {
			m.Tmpfs = &types.ServiceVolumeTmpfs{Size: size}
		}
		out = append(out, m)
	}
	for _, text := range c.Tmpfs {
		target, options, _ := strings.Cut(text, ":")
		addTmpfs("tmpfs", target, c.tmpfsSize(options))
	}
	if c.ShmSize > 0 {
		addTmpfs("shm_size", "/dev/shm", int64(c.ShmSize))
	}
	return out
}

func (c *service) tmpfsSize(options string) (size int64) {
	for option := range strings.SplitSeq(options, ",") {
		var err error
		if text, ok := strings.CutPrefix(option, "size="); ok {
			if size, err = units.RAMInBytes(text); err != nil {
				c.fail(c.at("tmpfs"), "invalid size %q", text)
			}
		} else if option != "" && option != "rw" {
			c.stack.note(c.at("tmpfs"), "the option "+option+" is ignored: "+notForServices)
		}
	}
	return size
}

func (c *service) deploy() types.DeployConfig {
	d := ensure(&c.Deploy)
	out := types.DeployConfig{
		Mode: d.Mode, EndpointMode: d.EndpointMode, Resources: c.resources(d.Resources),
		UpdateConfig: updateConfig(d.UpdateConfig), RollbackConfig: updateConfig(d.RollbackConfig),
	}
	if len(d.Labels) > 0 {
		out.Labels = types.Labels(d.Labels)
	}
	out.Placement.Constraints = append(out.Placement.Constraints, d.Placement.Constraints...)
	out.Placement.MaxReplicas = d.Placement.MaxReplicas
	for _, p := range d.Placement.Preferences {
		out.Placement.Preferences = append(out.Placement.Preferences, types.PlacementPreferences{Spread: p.Spread})
	}
	if c.Scale != nil && d.Replicas != nil && *c.Scale == *d.Replicas {
		c.Scale = nil
	}
	if n := either(c, "scale", c.Scale, "deploy.replicas", d.Replicas); n != nil {
		if out.Replicas = new(uint64(*n)); *n < 0 {
			c.fail(c.at("deploy", "replicas"), "the number of replicas must not be negative")
		}
	}
	if p := d.RestartPolicy; p != nil {
		out.RestartPolicy = &types.RestartPolicy{
			Condition: p.Condition, MaxAttempts: p.MaxAttempts,
			Delay: (*types.Duration)(p.Delay), Window: (*types.Duration)(p.Window),
		}
		if !slices.Contains([]string{"", "any", "on-failure", "none"}, p.Condition) {
			c.fail(c.at("deploy.restart_policy.condition"),
				"unknown condition %q: use any, on-failure or none", p.Condition)
		}
	}
	return out
}

func updateConfig(u *model.UpdateConfig) *types.UpdateConfig {
	if u == nil {
		return nil
	}
	return &types.UpdateConfig{
		Parallelism: u.Parallelism, Order: u.Order, FailureAction: u.FailureAction, MaxFailureRatio: u.MaxFailureRatio,
		Delay: types.Duration(u.Delay), Monitor: types.Duration(u.Monitor),
	}
}

// either returns the value of a setting that has two keys. If both are set, the later file counts.
func either[T comparable](c *service, short string, a T, long string, b T) T {
	var unset T
	if a == unset || b == unset || a == b {
		return cmp.Or(a, b)
	}
	x, y, all := c.at(short), c.at(long), c.stack.places["services."+c.Name]
	if x.file == y.file {
		c.fail(x, "is %s, but %s is %s", x.value, long, y.value)
	}
	if slices.Index(all, x) > slices.Index(all, y) {
		return a
	}
	return b
}

func (c *service) resources(in model.Resources) (out types.Resources) {
	const limits, reservations = "deploy.resources.limits.", "deploy.resources.reservations."
	cpus := func(n model.NanoCPUs) string { // the shortest form, so that 0.1 is not 0.10000000149
		if n == 0 {
			return ""
		}
		return strconv.FormatFloat(float64(n), 'f', -1, 32)
	}
	if in.Limits != nil || c.CPUS != 0 || c.MemLimit != 0 || c.PidsLimit != 0 {
		r := ensure(&in.Limits)
		out.Limits = &types.ResourceLimit{
			NanoCPUs:    cpus(either(c, "cpus", model.NanoCPUs(c.CPUS), limits+"cpus", r.NanoCPUs)),
			MemoryBytes: types.UnitBytes(either(c, "mem_limit", c.MemLimit, limits+"memory", r.MemoryBytes)),
			Pids:        either(c, "pids_limit", c.PidsLimit, limits+"pids", r.Pids),
		}
	}
	if in.Reservations != nil || c.MemReservation != 0 {
		r := ensure(&in.Reservations)
		memory := either(c, "mem_reservation", c.MemReservation, reservations+"memory", r.MemoryBytes)
		out.Reservations = &types.Resource{NanoCPUs: cpus(r.NanoCPUs), MemoryBytes: types.UnitBytes(memory)}
		for _, g := range r.GenericResources {
			d := ensure(&g.DiscreteResourceSpec)
			out.Reservations.GenericResources = append(out.Reservations.GenericResources, types.GenericResource{
				DiscreteResourceSpec: &types.DiscreteGenericResource{Kind: d.Kind, Value: d.Value},
			})
		}
	}
	return out
}

// noteRestart says which restart policy Docker's conversion makes of the key restart.
func (c *service) noteRestart() {
	text := "read as deploy.restart_policy.condition " + strings.Replace(c.Restart, ":", ", max_attempts ", 1)
	switch {
	case c.Restart == "":
		return
	case c.Deploy.RestartPolicy != nil:
		text = "ignored: deploy.restart_policy is set"
	case c.Restart == "always" || c.Restart == "unless-stopped":
		text = "read as deploy.restart_policy.condition any"
	case c.Restart == "no":
		text = "ignored: tasks are restarted when they end; " +
			"to prevent that, set deploy.restart_policy.condition to none"
	}
	c.stack.note(c.at("restart"), text)
}

// addHostAccess adds the labels that ask for privileges, devices and GPUs.
func (c *service) addHostAccess() {
	for _, option := range c.SecurityOpt {
		if !setSecurityOption(new(swarm.Privileges), option) {
			c.stack.note(c.at("security_opt"), option+" is ignored: "+notForServices)
		}
	}
	if c.Privileged {
		c.out.Labels[cluster.LabelPrivileged] = "true"
	}
	for _, d := range c.Devices {
		text := d.Source + ":" + d.Target + ":" + cmp.Or(d.Permissions, "rwm")
		c.out.Devices = append(c.out.Devices, strings.TrimSuffix(strings.TrimSuffix(text, ":rwm"), ":"+d.Source))
		c.out.Labels[cluster.LabelDevices] = strings.Join(c.out.Devices, ",")
	}
	gpus := c.Gpus
	for _, d := range ensure(&c.Deploy.Resources.Reservations).Devices {
		if slices.Contains(d.Capabilities, "gpu") {
			gpus = append(gpus, d)
		} else {
			c.stack.note(c.at("deploy.resources.reservations.devices"), "ignored: only the capability gpu is supported")
		}
	}
	for _, d := range gpus { // the last request counts
		switch {
		case len(d.IDs) > 0:
			c.out.Labels[cluster.LabelGPUs] = "device=" + strings.Join(d.IDs, ",")
		case d.Count > 0:
			c.out.Labels[cluster.LabelGPUs] = fmt.Sprint(d.Count)
		case d.Count < 0:
			c.out.Labels[cluster.LabelGPUs] = "all"
		}
	}
}

// setSecurityOption applies an item of security_opt, and reports whether services support it.
func setSecurityOption(p *swarm.Privileges, option string) bool {
	switch strings.Replace(option, ":", "=", 1) {
	case "no-new-privileges", "no-new-privileges=true":
		p.NoNewPrivileges = true
	case "seccomp=unconfined":
		p.Seccomp = &swarm.SeccompOpts{Mode: swarm.SeccompModeUnconfined}
	case "apparmor=unconfined":
		p.AppArmor = &swarm.AppArmorOpts{Mode: swarm.AppArmorModeDisabled}
	default:
		return false
	}
	return true
}
