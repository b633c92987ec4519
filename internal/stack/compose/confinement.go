package compose

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// This file handles the Compose keys that confine a container, such as security_opt and network_mode, and the keys that
// are refused. A value that confines, or changes what a program gets, is applied or rejected, never ignored.

const (
	wouldBeMoreOpen = "the service would be less confined than written"
	wouldDiffer     = "the service would not run as written"
)

// changesNothing has, for keys that are refused, the values that give a service what it gets without the key. They are
// ignored, and so is an empty value of any such key.
var changesNothing = map[string]func(c *service, value string) bool{
	"userns_mode": oneOf("host"), "ipc": oneOf("private", "shareable"), "runtime": oneOf("runc", "io.containerd.runc.v2"),
	"cpu_count": oneOf("0"), "cpu_percent": oneOf("0"), "cpu_shares": oneOf("0", "1024"),
	"cpu_rt_period": oneOf("0"), "cpu_rt_runtime": oneOf("0", "-1"), "mem_swappiness": oneOf("-1"),
	"cgroupns_mode":  oneOf("host"), // Docker Compose has no such key
	"use_api_socket": oneOf("false"), "use_service_name_alias": oneOf("true"),
	"device_cgroup_rules": func(c *service, _ string) bool { return c.Privileged },
	"external_links":      func(_ *service, list string) bool { return !strings.Contains(list, ":") }, // no alias
	"memswap_limit": func(c *service, value string) bool { // by default, as much swap as memory
		n, err := units.RAMInBytes(value)
		memory := int64(orZero(c.Deploy.Resources.Limits).MemoryBytes)
		return value == "-1" && memory == 0 || err == nil && (n == 0 || n == 2*memory)
	},
	"umask": func(c *service, value string) bool {
		mask, err := parseOctal(value)
		return c.raw["umask"] == 0o022 || c.raw["umask"] == value && err == nil && mask == 0o022
	},
}

func oneOf(values ...string) func(*service, string) bool {
	return func(_ *service, value string) bool { return slices.Contains(values, value) }
}

// checkRefusedKeys fails at the first key that is refused with its value. The values are those below the keys of the
// service, and pattern is that path as Keys has it.
func (c *service) checkRefusedKeys(values map[string]any, pattern string, keys ...string) {
	for _, name := range sortedKeys(values) {
		key, isHarmless, value := keysByPath[pattern+name], changesNothing[name], values[name]
		if key == nil || key.Support != Refused || name == "ipc" && value == "host" ||
			name == "runtime" && value == "nvidia" {
			continue
		}
		at := c.at(append(keys, name)...)
		if isBlank(value) || isHarmless != nil && isHarmless(c, fmt.Sprint(value)) {
			c.stack.note(at, "ignored: "+notForServices)
		} else {
			c.fail(at, "%s, and %s: %s", notForServices, wouldDiffer, key.Explanation)
		}
	}
}

func isBlank(value any) bool {
	return slices.Contains([]string{"", "<nil>", "[]", "map[]"}, fmt.Sprint(value))
}

// applyNetworkMode leaves in NetworkMode only host or none, the network that the service then has alone.
func (c *service) applyNetworkMode() {
	at := func() place { return c.at("network_mode") }
	switch mode := c.NetworkMode; {
	case mode == "":
	case mode == network.NetworkBridge, mode == network.NetworkDefault:
		c.NetworkMode = ""
		c.stack.note(at(), mode+" is ignored: the service is on the networks of the stack")
	case strings.HasPrefix(mode, "service:"), strings.HasPrefix(mode, "container:"):
		c.fail(at(), "%s is %s: a task cannot share the network of another container, which may be on another node "+
			"and is replaced on its own; run both programs in one container, or run the pair with Docker Compose. "+
			"A common network lets them reach each other, but routes no traffic through a VPN sidecar",
			mode, notForServices)
	case mode != network.NetworkHost && mode != network.NetworkNone:
		c.fail(at(), "%q is neither host nor none: list other networks under the key networks", mode)
	case len(c.Networks) > 0:
		c.fail(at(), "a service with network_mode %s can have no other network: remove network_mode or networks", mode)
	case len(c.Ports) > 0 && mode == network.NetworkHost:
		c.Ports = nil
		c.stack.note(c.at("ports"), "ignored: with network_mode host, the program listens on its node's own ports")
	case len(c.Ports) > 0:
		c.Ports = nil
		c.stack.note(c.at("ports"), "ignored: with network_mode none, nothing can reach the service")
	}
}

// noteExternalAccess names the service that only its published ports connect to the outside.
func (c *service) noteExternalAccess() {
	isOpen := func(key string) bool { return !c.stack.networks[key].Internal }
	usesMesh := func(p model.ServicePortConfig) bool { return p.Mode != "host" }
	if slices.ContainsFunc(c.Ports, usesMesh) && !slices.ContainsFunc(sortedKeys(c.networksOrDefault()), isOpen) {
		c.stack.note(c.at("ports"), "all networks of the service are internal, but a published port connects it to "+
			"the outside, in both directions; to keep it inside, remove its ports")
	}
}

// checkNetworkOptions refuses the options with which a bridge network would confine the service.
func (c *service) checkNetworkOptions() {
	for _, key := range sortedKeys(c.networksOrDefault()) {
		if name, advice := nodenetwork.ConfiningOption(c.stack.networks[key].DriverOpts); name != "" {
			c.fail(c.stack.find("networks", key, "driver_opts", name),
				"networks of the cluster do not have this option, and %s: %s", wouldBeMoreOpen, advice)
		}
	}
}

// applyCPUQuota turns cpu_quota and cpu_period into a limit of CPUs, unless that limit is lower.
func (c *service) applyCPUQuota() {
	const defaultPeriod = 100_000 // microseconds
	if c.CPUQuota > 0 {
		share := float64(c.CPUQuota) / float64(cmp.Or(max(c.CPUPeriod, 0), defaultPeriod))
		cpus, limits := model.NanoCPUs(math.Ceil(share*1e5-1e-6)/1e5), ensure(&c.Deploy.Resources.Limits)
		limits.NanoCPUs = min(cpus, cmp.Or(limits.NanoCPUs, cpus))
	}
}

// cutSecurityOption splits NAME=VALUE, or the older NAME:VALUE.
func cutSecurityOption(option string) (name, value string) {
	if i := strings.IndexAny(option, "=:"); i >= 0 {
		return option[:i], option[i+1:]
	}
	return option, ""
}

// readSecurityOptions sets privileges. The path of a seccomp profile becomes absolute, as other paths are.
func (c *service) readSecurityOptions() {
	p := &c.privileges
	for i, option := range c.SecurityOpt {
		name, value := cutSecurityOption(option)
		isOn, notBool := strconv.ParseBool(cmp.Or(value, "true"))
		switch {
		case name == "no-new-privileges" && notBool == nil:
			p.NoNewPrivileges = isOn
		case name == "seccomp" && value == "unconfined":
			p.Seccomp = &swarm.SeccompOpts{Mode: swarm.SeccompModeUnconfined}
		case name == "seccomp" && value != "builtin":
			if !filepath.IsAbs(value) {
				value = filepath.Join(c.stack.opts.Dir, value)
			}
			c.SecurityOpt[i], p.Seccomp = name+"="+value, c.readSeccompProfile(option, value)
		case name == "apparmor" && value == "unconfined":
			p.AppArmor = &swarm.AppArmorOpts{Mode: swarm.AppArmorModeDisabled}
		case name == "label" && setSELinux(ensure(&p.SELinuxContext), value):
		case name == "seccomp", name == "apparmor" && value == "docker-default",
			name == "writable-cgroups" && !isOn, name == "credentialspec":
			c.stack.note(c.at("security_opt"), option+" is ignored: "+notForServices)
		default:
			c.fail(c.item("security_opt", option), "%s is %s, and %s: remove it",
				option, notForServices, wouldDiffer)
		}
	}
}

func (c *service) readSeccompProfile(option, path string) *swarm.SeccompOpts {
	var profile bytes.Buffer
	text, err := readWhole(path)
	if err == nil {
		err = c.stack.budget.Add(0, inputfile.Size{Bytes: len(text)})
	}
	if err == nil {
		err = json.Compact(&profile, text)
	}
	if err != nil {
		c.fail(c.item("security_opt", option), "cannot read the seccomp profile as JSON: %v", err)
	}
	return &swarm.SeccompOpts{Mode: swarm.SeccompModeCustom, Profile: profile.Bytes()}
}

// setSELinux applies the value of the security option label, and reports whether a service can have it.
func setSELinux(to *swarm.SELinuxContext, option string) bool {
	name, value := cutSecurityOption(option)
	field := map[string]*string{"user": &to.User, "role": &to.Role, "type": &to.Type, "level": &to.Level}[name]
	if field != nil {
		*field = value
	}
	to.Disable = to.Disable || option == "disable"
	return field != nil || option == "disable"
}
