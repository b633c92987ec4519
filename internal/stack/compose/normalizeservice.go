package compose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-connections/nat"
	"github.com/google/shlex"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file normalizes one Compose service: a setting that has several spellings is reduced to one, as mem_limit
// becomes deploy.resources.limits.memory. convertservice.go then builds the Swarm spec. A place is the file and line of
// a key, and a note is a warning for the user at such a place.

// service is a service of the merged Compose files. raw has its untyped YAML value.
type service struct {
	*model.ServiceConfig
	stack *Stack
	raw   map[string]any
	err   error // the first one

	pullPolicy PullPolicy
	privileges swarm.Privileges // from security_opt
	// alias is from container_name. linkedAs has the names that the links of other services use, by network.
	alias    string
	linkedAs map[string][]string
	// executable has the mounts for what remains in Tmpfs: an item of Volumes cannot say exec.
	executable []model.ServiceVolumeConfig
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
	maps.DeleteFunc(raw, func(key string, _ any) bool { return isUnused("services.*." + key) })
	for _, key := range []string{"command", "entrypoint"} {
		// Compose refuses a command with brackets outside of quotes; docker stack deploy takes it.
		if text, ok := raw[key].(string); ok && new(model.ShellCommand).DecodeMapstructure(text) != nil {
			if words, err := shlex.Split(text); err == nil {
				raw[key] = each(words, func(word string) any { return word })
			}
		}
	}
	if _, ok := raw["extra_hosts"].([]any); ok {
		delete(raw, "extra_hosts") // see extraHosts
	}
	if list, ok := raw["environment"].([]any); ok { // Compose refuses "A =1" only in a list
		vars := make(map[string]any)
		for _, item := range list {
			name, value, hasValue := strings.Cut(fmt.Sprint(item), "=")
			if vars[name] = nil; hasValue {
				vars[name] = value
			}
		}
		raw["environment"] = vars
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

// addService normalizes a service and adds it to the stack, if one of its profiles is active.
func (s *Stack) addService(in *model.ServiceConfig, raw map[string]any) error {
	if !in.HasProfile(s.opts.Profiles) {
		s.inactive[in.Name] = in.Profiles
		return nil
	}
	c := &service{ServiceConfig: in, stack: s, raw: raw, linkedAs: make(map[string][]string)}
	if err := s.resolveEnvironment(in); err != nil {
		return err
	}
	c.Command, c.Entrypoint = c.command("command", c.Command), c.command("entrypoint", c.Entrypoint)
	c.keepEmptyCommands()
	c.applyNetworkMode()
	c.readSecurityOptions()
	c.readPullPolicy()
	c.Secrets, c.Configs = fileReferences(c, "secrets", c.Secrets), fileReferences(c, "configs", c.Configs)
	c.Ports = c.ports()
	c.Volumes, c.Tmpfs, c.ShmSize = c.mounts(), nil, 0
	c.setExecutableApart()
	if orZero(c.HealthCheck).Disable {
		c.HealthCheck = &model.HealthCheckConfig{Disable: true}
	}
	for _, n := range c.Networks {
		if n != nil {
			n.Ipv4Address, n.Ipv6Address = "", ""
		}
	}
	if c.OomScoreAdj != 0 {
		s.noteOnce(c.at("oom_score_adj"), differs("is applied to the containers",
			"docker stack deploy and older versions of miniswarm would ignore it"))
	}
	c.moveToDeploy()
	c.applyCPUQuota()
	c.addHostAccess()
	if c.DomainName != "" {
		c.Labels[cluster.LabelDomainname] = c.DomainName
	}
	c.readRestart()
	c.readAliasKeys()
	c.check()
	s.services[c.Name] = c
	return c.err
}

func (c *service) check() {
	c.checkRefusedKeys(c.raw, "services.*.")
	networks := mapping(c.raw["networks"])
	for _, key := range sortedKeys(networks) {
		c.checkRefusedKeys(mapping(networks[key]), "services.*.networks.*.", "networks", key)
	}
	for _, server := range c.DNS {
		if _, err := netip.ParseAddr(server); err != nil && server != "" {
			c.fail(c.item("dns", server), "%q is not an IP address: write one without a port, as in 192.0.2.53", server)
		}
	}
	switch _, err := reference.ParseAnyReference(c.Image); {
	case c.Image == "" && c.raw["build"] != nil:
	case c.Image == "":
		c.fail(c.at("image"), "no image specified: add the key image")
	case err != nil:
		c.fail(c.at("image"), "%q: %v; write [REGISTRY/]NAME[:TAG]", c.Image, err)
	}
}

// command splits a text as docker stack deploy does. Compose would drop the end of "get http://host/?a=1&b=2".
func (c *service) command(key string, words []string) []string {
	if text, ok := c.raw[key].(string); ok {
		if other, err := shlex.Split(text); err == nil && !slices.Equal(other, words) {
			note := "runs without a shell, so the program gets any ; & | < > as plain text; " +
				"if you need a shell to interpret them, use sh -c"
			isDropped := func(word string) bool { return strings.HasPrefix(word, "#") && !slices.Contains(other, word) }
			if slices.ContainsFunc(words, isDropped) {
				note = "# begins a comment, so the rest of that line is dropped; to keep it, write the " + key +
					" as a list"
			}
			c.stack.note(c.at(key), note)
			return other
		}
	}
	return words
}

// noEntrypoint is an empty entrypoint as the engine takes it. In a specification, an empty list means the image's.
var noEntrypoint = model.ShellCommand{""}

// keepEmptyCommands tells an empty entrypoint or command from a missing one.
func (c *service) keepEmptyCommands() {
	if c.hasEmptyCommand() && len(c.Entrypoint) == 0 {
		c.stack.note(c.at("command"), "is empty, so the image's command applies, as under Docker Compose; "+
			"to run without it, set entrypoint to the program")
	}
	if c.raw["entrypoint"] != nil && len(c.Entrypoint) == 0 {
		c.Entrypoint = slices.Clone(noEntrypoint)
	}
}

func (c *service) hasEmptyCommand() bool { return c.raw["command"] != nil && len(c.Command) == 0 }

// extraHosts keeps the order of a list, which compose-go's type loses. Incomplete items have no effect. They stay or go
// as with docker stack deploy, so that no task is replaced.
func (c *service) extraHosts() (hosts []string) {
	list, ok := c.raw["extra_hosts"].([]any)
	if !ok {
		given := maps.Clone(c.ExtraHosts)
		maps.DeleteFunc(given, func(host string, _ []string) bool { return mapping(c.raw["extra_hosts"])[host] == nil })
		return slices.Sorted(slices.Values(given.AsList(":")))
	}
	for _, item := range list {
		if host, addresses, ok := cutHost(fmt.Sprint(item)); ok {
			for address := range strings.SplitSeq(addresses, ",") {
				hosts = append(hosts, host+":"+strings.Trim(address, "[]"))
			}
		}
	}
	return hosts
}

// cutHost splits HOST=IP or HOST:IP.
func cutHost(item string) (host, address string, ok bool) {
	if strings.Contains(item, "=") {
		return strings.Cut(item, "=")
	}
	return strings.Cut(item, ":")
}

func fileReferences[T model.ServiceSecretConfig | model.ServiceConfigObjConfig](c *service, key string, list []T) []T {
	seen := make(map[string]bool)
	return each(list, func(item T) T {
		in := model.FileReferenceConfig(item)
		if key == "secrets" && in.Target == "/run/secrets/"+in.Source && c.item(key, in.Target).value == "" {
			in.Target = "" // Compose's default, which Swarm spells in another way
		}
		if seen[in.Source] && c.isMerged(key) {
			c.stack.noteOnce(c.at(key), differs("miniswarm mounts "+in.Source+" at each target listed for it",
				"docker stack deploy would keep only one target when it merges the files"))
		}
		seen[in.Source] = true
		return T(in)
	})
}

// ports returns one item for each published port.
func (c *service) ports() (out []model.ServicePortConfig) {
	index := make(map[string][]int) // in out, by published port and protocol
	seen := make(map[uint64]bool)
	for _, p := range c.Ports {
		if _, err := cluster.ParseHostAddress(p.HostIP); err != nil {
			c.fail(c.item("ports", p.HostIP), "%v", err)
		}
		first, last, err := nat.ParsePortRange(cmp.Or(p.Published, "0"))
		if err != nil {
			c.fail(c.item("ports", p.Published), "%q is neither a port nor a range of ports: "+
				"use 1 to 65535, as in 80 or 8000-8010", p.Published)
		}
		for n := first; n <= last; n++ {
			p.Published = fmt.Sprint(n)
			key := fmt.Sprint(n, "/", cmp.Or(p.Protocol, "tcp"))
			if n == 0 {
				key += fmt.Sprint(p.Target)
			}
			if i := slices.IndexFunc(index[key], func(i int) bool { return c.replacesPort(p, out[i]) }); i >= 0 {
				earlier := &out[index[key][i]]
				both := bothVersions(*earlier, p)
				if *earlier = p; both {
					earlier.HostIP = ""
				}
				continue
			}
			if index[key] == nil && seen[n] && len(c.stack.findAll("services", c.Name)) > 1 {
				c.noteKeptPort(n)
			}
			index[key], seen[n], out = append(index[key], len(out)), true, append(out, p)
		}
	}
	return out
}

// replacesPort reports whether an item takes the place of an earlier one with the same published port and protocol. A
// cluster publishes a port once on each address. It refuses other items that overlap.
func (c *service) replacesPort(later, earlier model.ServicePortConfig) bool {
	a, b := portConfig(later), portConfig(earlier)
	merged := c.isMerged("ports")
	if cluster.HostAddress(a) == cluster.HostAddress(b) || bothVersions(later, earlier) {
		return later.Target == earlier.Target || merged
	}
	return merged && later.HostIP != "::" && cluster.PortsOverlap(a, b)
}

// bothVersions reports whether one item has the host address 0.0.0.0 and the other ::.
func bothVersions(a, b model.ServicePortConfig) bool {
	return min(a.HostIP, b.HostIP) == "0.0.0.0" && max(a.HostIP, b.HostIP) == "::"
}

// noteKeptPort says, once for each file, that several ports with the same published number stay. 0 is no number.
func (c *service) noteKeptPort(published uint64) {
	at, kept := c.at("ports"), fmt.Sprintf("port %d for each protocol listed", published)
	if published == 0 {
		kept = "every port that is listed without a published number"
	}
	c.stack.noteUnless(Note{File: at.file, Text: "kept port"}, at,
		differs("miniswarm publishes "+kept, "docker stack deploy would keep only one of them when it merges files"))
}

// mounts returns the volumes, tmpfs and shm_size of a service.
func (c *service) mounts() (out []model.ServiceVolumeConfig) {
	index := func(target string) int {
		return slices.IndexFunc(out, func(v model.ServiceVolumeConfig) bool { return v.Target == path.Clean(target) })
	}
	for _, m := range c.Volumes {
		if !path.IsAbs(m.Target) && !strings.HasPrefix(m.Target, "{{") {
			c.fail(c.item("volumes", m.Target), "the target %q must be an absolute path", m.Target)
		}
		c.checkVolumeOptions(m)
		m.Target = path.Clean(m.Target)
		if b := orZero(m.Bind); b.Propagation == "" && cmp.Or(b.Recursive, "enabled") == "enabled" {
			m.Bind = nil
		}
		if v := orZero(m.Volume); !v.NoCopy && v.Subpath == "" {
			m.Volume = nil
		}
		if i := index(m.Target); i >= 0 {
			out[i] = m
		} else {
			out = append(out, m)
		}
	}
	addTmpfs := func(key string, m model.ServiceVolumeConfig) {
		if index(m.Target) >= 0 {
			c.stack.note(c.at(key), "ignored for "+m.Target+": another mount has this target")
			return
		}
		m.Target = path.Clean(m.Target)
		out = append(out, m)
	}
	for _, item := range c.Tmpfs {
		addTmpfs("tmpfs", c.tmpfsMount(item))
	}
	if c.raw["shm_size"] != nil {
		if c.ShmSize <= 0 {
			c.stack.note(c.at("shm_size"), "with a size of 0 or less, /dev/shm becomes a tmpfs "+
				"without a size limit; write a size such as 256m, or remove the key for Docker's default")
		}
		addTmpfs("shm_size", c.tmpfsMount(fmt.Sprint("/dev/shm:size=", int64(max(c.ShmSize, 0)))))
	}
	if c.raw["ipc"] == "host" {
		c.stack.note(c.at("ipc"), "the service does not share the node's IPC namespace; "+
			"its own /dev/shm is as large as the node's, unless shm_size or a mount sets it")
		if index("/dev/shm") < 0 {
			out = append(out, c.tmpfsMount("/dev/shm")) // without a size: half of the memory, like the node's
		}
	}
	return out
}

// moveToDeploy moves scale, cpus and the like to their places below deploy.
func (c *service) moveToDeploy() {
	const limits, reservations = "deploy.resources.limits.", "deploy.resources.reservations."
	d := ensure(&c.Deploy)
	if c.Scale != nil && (d.Replicas == nil || *c.Scale != *d.Replicas) {
		d.Replicas = either(c, "scale", c.Scale, "deploy.replicas", d.Replicas)
	}
	if c.raw["cpus"] != nil || c.raw["mem_limit"] != nil || c.raw["pids_limit"] != nil {
		r := ensure(&d.Resources.Limits)
		r.NanoCPUs = either(c, "cpus", model.NanoCPUs(c.CPUS), limits+"cpus", r.NanoCPUs)
		r.MemoryBytes = either(c, "mem_limit", c.MemLimit, limits+"memory", r.MemoryBytes)
		r.Pids = either(c, "pids_limit", c.PidsLimit, limits+"pids", r.Pids)
	}
	if c.raw["mem_reservation"] != nil {
		r := ensure(&d.Resources.Reservations)
		r.MemoryBytes = either(c, "mem_reservation", c.MemReservation, reservations+"memory", r.MemoryBytes)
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
		c.fail(x, "is %s, but %s is %s: remove one of the two", x.value, long, y.value)
	}
	if slices.Index(all, x) > slices.Index(all, y) {
		return a
	}
	return b
}

const pidPath = "services.*.pid"

// addHostAccess adds the labels that ask for the host's PID namespace, privileges, devices and GPUs.
func (c *service) addHostAccess() {
	switch c.raw["pid"] {
	case nil, "":
	case "host":
		c.Pid, c.Labels[cluster.LabelPID] = "host", "host"
	default:
		c.fail(c.at("pid"), "a task cannot share the processes of another container: write host, or remove the key")
	}
	if c.Privileged {
		c.Labels[cluster.LabelPrivileged] = "true"
	}
	c.addGPUs()
	if len(c.Devices) > 0 {
		c.Labels[cluster.LabelDevices] = strings.Join(each(c.Devices, deviceText), ",")
	}
}

// addGPUs asks for what Docker Compose would send to the engine, in the same order. It takes CDI names from Devices.
func (c *service) addGPUs() {
	var r cluster.GPURequests
	add := func(d model.DeviceRequest, capabilities ...string) {
		if d.Count == 0 && len(d.IDs) == 0 {
			return
		}
		capabilities = slices.Compact(slices.Sorted(slices.Values(append(capabilities, d.Capabilities...))))
		r.Devices = append(r.Devices, container.DeviceRequest{
			Driver: d.Driver, Count: max(int(d.Count), -1), DeviceIDs: d.IDs,
			Capabilities: [][]string{capabilities}, Options: d.Options,
		})
	}
	for _, d := range orZero(c.Deploy.Resources.Reservations).Devices {
		add(d)
	}
	cdi := model.DeviceRequest{Driver: "cdi"}
	c.Devices = slices.DeleteFunc(c.Devices, func(d model.DeviceMapping) bool {
		isName := !path.IsAbs(d.Source) && strings.Contains(d.Source, "=") // VENDOR/CLASS=NAME
		if isName {
			cdi.IDs = append(cdi.IDs, deviceText(d))
		}
		return isName
	})
	add(cdi)
	for _, d := range c.Gpus {
		add(d, "gpu")
	}
	if c.raw["runtime"] == "nvidia" {
		r.Runtime = "nvidia"
	}
	if r.Devices != nil || r.Runtime != "" {
		c.Labels[cluster.LabelGPUs] = r.Label()
	}
}

// deviceText returns the shortest form of a device.
func deviceText(d model.DeviceMapping) string {
	text := d.Source + ":" + d.Target + ":" + cmp.Or(d.Permissions, "rwm")
	return strings.TrimSuffix(strings.TrimSuffix(text, ":rwm"), ":"+d.Source)
}
