package compose

// Support says how a key is supported.
type Support string

// The kinds of support.
const (
	// Honoured keys work as with "docker stack deploy".
	Honoured Support = "honoured"
	// Added keys work here, while "docker stack deploy" refuses or ignores them.
	Added Support = "added"
	// Ignored keys have no effect. A note names the file, the line and the reason.
	Ignored Support = "ignored"
	// Refused keys are errors, because without them the application would not work as intended, or would be less
	// confined. A value that changes nothing is ignored.
	Refused Support = "refused"
)

// Key is a key of Compose files.
type Key struct {
	// Path is the path of the key. It has * in place of names that the user chooses, and [] in place of list indexes.
	Path    string
	Support Support
	// Explanation says what the key means, why it is ignored, or what to use instead.
	Explanation string
}

func newKey(path string, support Support, explanation string) Key {
	return Key{Path: path, Support: support, Explanation: explanation}
}

// Explanations that several keys share.
const (
	notForServices     = "not supported in stacks"
	useCPUs            = "use cpus or deploy.resources"
	removeIt           = "remove the key"
	useEngineSetting   = "remove the key, and set it as the default of the nodes' Docker Engines"
	quotaAsCPUs        = "the quota divided by the period is the CPU limit"
	onlyDevelopment    = "only for development on one machine"
	automaticAddresses = "the cluster assigns addresses"
	ownMACAddress      = "remove the key; each task gets its own MAC address"
	noPullTimes        = "the cluster does not record when a tag was last resolved"
	ifNodeAllows       = "only on nodes that allow it: `miniswarm node update --allow`"
	fromEnvironment    = "content from an environment variable of the shell that runs `stack deploy`"
)

// Keys says how the keys of Compose files are supported. The table in docs/reference/compose.md is made from it.
var Keys = []Key{
	newKey("version", Honoured, "optional; files of all versions are read the same way"),
	newKey("name", Added, "name of the stack, if the command names none"),
	newKey("include", Added, "other projects, each with its own directory and `.env`"),
	newKey("models", Ignored, "at the top level, it only declares what a service may use"),
	newKey("jobs", Refused, "for a job, declare a service with deploy.mode replicated-job"),

	newKey("services.*.image", Honoured, "required, unless the service has `build`"),
	newKey(buildPath, Added,
		"[built with your Docker](../images.md#builds) and sent to the cluster; `provenance` and `sbom` have no effect"),
	newKey("services.*.command", Honoured, "if it is empty, the image's command applies, as under Docker Compose"),
	newKey("services.*.entrypoint", Honoured, "`[]` or `\"\"` removes the image's entrypoint"),
	newKey("services.*.environment", Honoured, "variables without a value come from the command's environment"),
	newKey("services.*.env_file", Honoured, "also as objects with `path`, `required` and `format: raw`"),
	newKey("services.*.label_file", Added, "labels from files in the format of `env_file`; "+
		"missing files are skipped"),
	newKey("services.*.labels", Honoured, "labels of the containers"),
	newKey("services.*.hostname", Honoured, ""),
	newKey("services.*.domainname", Added, "completes the container's own host name; other containers do not resolve it"),
	newKey("services.*.extra_hosts", Honoured, "as a map, or as a list of `HOST:IP` or `HOST=IP`"),
	newKey("services.*.dns", Honoured, "IP addresses, without a port"),
	newKey("services.*.dns_search", Honoured, ""),
	newKey("services.*.healthcheck", Honoured, "`start_interval` needs Docker Engine 25"),
	newKey("services.*.logging", Honoured, ""),
	newKey("services.*.networks", Honoured, "with `aliases` and `driver_opts`"),
	newKey("services.*.ports", Honoured, "short and long form; every port of a `published` range is opened; "+
		"a port with a [host address](../networking.md#bind-a-port-to-localhost-or-one-ip) is open only there"),
	newKey("services.*.volumes", Honoured, "short and long form; a deployment refuses `type: image` and `type: cluster`"),
	newKey("services.*.secrets", Honoured, "`mode` may be a string of octal digits"),
	newKey("services.*.configs", Honoured, "`mode` may be a string of octal digits"),
	newKey("services.*.stop_grace_period", Honoured, ""),
	newKey("services.*.stop_signal", Honoured, ""),
	newKey("services.*.tty", Honoured, ""),
	newKey("services.*.stdin_open", Honoured, ""),
	newKey("services.*.user", Honoured, ""),
	newKey("services.*.working_dir", Honoured, ""),
	newKey("services.*.read_only", Honoured, ""),
	newKey("services.*.init", Honoured, ""),
	newKey("services.*.isolation", Honoured, ""),
	newKey("services.*.sysctls", Honoured, ""),
	newKey("services.*.ulimits", Honoured, ""),
	newKey("services.*.cap_add", Honoured, ""),
	newKey("services.*.cap_drop", Honoured, ""),
	newKey("services.*.credential_spec", Honoured, ""),
	newKey("services.*.oom_score_adj", Added, "needs Docker Engine 27"),
	newKey("services.*.deploy", Honoured, "every key that Docker supports"),
	newKey("services.*.deploy.resources.reservations.devices", Added, "as `gpus`; see [GPUs](../services.md#gpus)"),

	newKey("services.*.depends_on", Added, "startup order"),
	newKey("services.*.depends_on.*.restart", Ignored, "an update of one service does not restart another"),
	newKey("services.*.container_name", Added, "another [name of the service](#names), not of its containers"),
	newKey("services.*.links", Added, "an alias becomes another [name of the service](#names); no startup order"),
	newKey("services.*.cpus", Added, "same as `deploy.resources.limits.cpus`"),
	newKey("services.*.cpu_quota", Added, quotaAsCPUs),
	newKey("services.*.cpu_period", Added, quotaAsCPUs),
	newKey("services.*.mem_limit", Added, "same as `deploy.resources.limits.memory`"),
	newKey("services.*.mem_reservation", Added, "same as `deploy.resources.reservations.memory`"),
	newKey("services.*.pids_limit", Added, "same as `deploy.resources.limits.pids`"),
	newKey("services.*.scale", Added, "same as `deploy.replicas`"),
	newKey("services.*.profiles", Added, "deployed only with `--profile` or `COMPOSE_PROFILES`"),
	newKey("services.*.extends", Added, "takes the settings of another service, of this or another file"),
	newKey("services.*.restart", Honoured, "used if `deploy.restart_policy` is not set: `always` and `unless-stopped` "+
		"mean the condition `any`, `on-failure` means `on-failure`, and `no` means `none`; see [restarts](#restarts)"),
	newKey("services.*.tmpfs", Added, "mounts of type tmpfs, with `size=`, `mode=`, `ro` and `exec`; always "+
		"`nosuid` and `nodev`; `uid=`, `gid=` and tuning options are ignored, and others refused"),
	newKey("services.*.volumes.[].tmpfs.mode", Added, "an octal number, such as `0700`"),
	newKey("services.*.volumes.[].bind.create_host_path", Added,
		"see [the project's files](../deploying.md#bind-mounts-and-project-files)"),
	newKey("services.*.volumes.[].bind.recursive", Added, "`readonly` needs Docker Engine 25"),
	newKey("services.*.network_mode", Added, "`host` and `none`, with which `ports` is ignored; `bridge` is ignored; "+
		"`service:` and `container:` are refused"),
	newKey("services.*.shm_size", Added, "a tmpfs of this size on `/dev/shm`"),
	newKey("services.*.group_add", Added, "additional groups of the container's process"),
	newKey("services.*.dns_opt", Added, "options of the container's DNS resolver"),
	newKey("services.*.security_opt", Added, "`no-new-privileges`, `seccomp=` with `unconfined` or a file, `label=` "+
		"and `apparmor=unconfined`; others are refused unless they name the default"),
	newKey("services.*.privileged", Added, ifNodeAllows),
	newKey("services.*.devices", Added, ifNodeAllows),
	newKey("services.*.gpus", Added, ifNodeAllows),
	newKey(pidPath, Added, "only [`host`](#host-pid-namespace); other values are refused"),
	newKey(exposePath, Added, "opens nothing; a new replica [must listen](updates.md) on those of the TCP ports "+
		"(at most 64) on which the last good version did"),

	newKey("services.*.oom_kill_disable", Ignored, "Docker Engine also discards it, except with cgroup v1"),
	newKey("services.*.annotations", Ignored, notForServices+"; use labels"),
	newKey("services.*.platform", Ignored, "the image determines the platform; "+
		"to choose nodes, use deploy.placement.constraints"),
	newKey(pullPolicyPath, Added, "with `missing`, an unchanged tag [keeps its digest](../images.md#pull-policy)"),
	newKey("services.*.pull_refresh_after", Ignored, noPullTimes),
	newKey("services.*.attach", Ignored, onlyDevelopment),
	newKey("services.*.develop", Ignored, onlyDevelopment),
	newKey("services.*.external_links", Refused, "remove the alias, and use the container's name on an external network"),
	newKey("services.*.mac_address", Refused, ownMACAddress),
	newKey("services.*.uts", Refused, `for the node's name, write hostname: "{{.Node.Hostname}}"`),
	newKey("services.*.device_cgroup_rules", Refused, "list the devices under devices, or set privileged: true"),
	newKey("services.*.models", Refused, "run the model from an image, or pass its address in environment"),
	newKey("services.*.provider", Refused, "run the resource from an image, or create it outside the stack"),
	newKey("services.*.post_start", Refused, "run the commands in entrypoint, or in a service that depends_on this one"),
	newKey("services.*.pre_start", Refused, "make each step a service, "+
		"and list it in depends_on with condition: service_completed_successfully"),
	newKey("services.*.pre_stop", Refused, "run the commands when the program gets its stop_signal"),
	newKey("services.*.use_api_socket", Refused, "add /var/run/docker.sock:/var/run/docker.sock to volumes"),
	newKey("services.*.volumes_from", Refused, "declare the volume under the top-level volumes "+
		"and mount it in each service"),
	newKey("services.*.volume_driver", Refused, "set the driver under the top-level volumes"),
	newKey("services.*.cgroup", Refused, useEngineSetting),
	newKey("services.*.cgroupns_mode", Refused, useEngineSetting),
	newKey("services.*.cgroup_parent", Refused, useEngineSetting),
	newKey("services.*.userns_mode", Refused, useEngineSetting),
	newKey("services.*.runtime", Refused, "only nvidia is supported; make another one the default of the nodes' engines"),
	newKey("services.*.storage_opt", Refused, useEngineSetting),
	newKey("services.*.cpuset", Refused, useCPUs),
	newKey("services.*.cpu_shares", Refused, useCPUs),
	newKey("services.*.cpu_count", Refused, useCPUs),
	newKey("services.*.cpu_percent", Refused, useCPUs),
	newKey("services.*.cpu_rt_period", Refused, useCPUs),
	newKey("services.*.cpu_rt_runtime", Refused, useCPUs),
	newKey("services.*.memswap_limit", Refused, "remove the key; swap is then as large as the memory limit"),
	newKey("services.*.mem_swappiness", Refused, removeIt),
	newKey("services.*.blkio_config", Refused, removeIt),
	newKey("services.*.ipc", Refused, "remove the key; only host is supported, and gives a large /dev/shm"),
	newKey("services.*.umask", Refused, "set the umask in the container's command"),

	newKey("services.*.ports.[].name", Ignored, describesPort),
	newKey("services.*.ports.[].app_protocol", Added, "`http` turns the port's "+
		"[HTTP check](rollbacks.md#published-http-ports) on, and any other value turns it off"),
	newKey("services.*.volumes.[].bind.selinux", Ignored, notForServices),
	newKey("services.*.volumes.[].volume.labels", Ignored, "set the labels under the top-level volumes"),
	newKey("services.*.networks.*.ipv4_address", Ignored, automaticAddresses),
	newKey("services.*.networks.*.ipv6_address", Ignored, automaticAddresses),
	newKey("services.*.networks.*.link_local_ips", Refused, removeIt),
	newKey("services.*.networks.*.mac_address", Refused, ownMACAddress),
	newKey("services.*.networks.*.interface_name", Refused, "remove the key, and find the interface by its subnet"),
	newKey("services.*.networks.*.gw_priority", Ignored, notForServices),
	newKey("services.*.networks.*.use_service_name_alias", Refused, "remove the key, or rename the service"),
	newKey("services.*.networks.*.priority", Ignored, notForServices),

	newKey("networks.*", Honoured, "`name`, `driver` (`bridge` is read as `overlay`), `internal`, `attachable`, "+
		"`labels`, `external`, `driver_opts` (also `encrypted`; restrictive bridge options are refused), "+
		"`ipam` with driver and IPv4 and IPv6 subnets"),
	newKey("networks.*.enable_ipv4", Ignored, "networks of the cluster always have IPv4"),
	newKey("networks.*.enable_ipv6", Added, "as `network create --ipv6`; an IPv6 subnet implies it"),
	newKey("networks.*.ipam.options", Ignored, automaticAddresses),
	newKey("networks.*.ipam.config.[].gateway", Ignored, "the gateway is the first address of the subnet"),
	newKey("networks.*.ipam.config.[].ip_range", Ignored, automaticAddresses),
	newKey("networks.*.ipam.config.[].aux_addresses", Ignored, automaticAddresses),
	newKey("volumes.*", Honoured,
		"`name`, `driver`, `driver_opts`, `labels`, `external`; each node has its own volume"),
	newKey("secrets.*", Honoured, "`file`, `external`, `name`, `labels`, `driver`, `driver_opts`, `template_driver`"),
	newKey("secrets.*.environment", Added, fromEnvironment),
	newKey("configs.*", Honoured, "`file`, `external`, `name`, `labels`, `template_driver`"),
	newKey("configs.*.content", Added, "the content itself; variables are interpolated"),
	newKey("configs.*.environment", Added, fromEnvironment),
}

// keysByPath has the keys by their paths.
var keysByPath = func() map[string]*Key {
	m := make(map[string]*Key, len(Keys))
	for i := range Keys {
		m[Keys[i].Path] = &Keys[i]
	}
	return m
}()

// isUnused reports whether compose-go need not decode a key. Its value then need not have the right type.
func isUnused(path string) bool {
	if path == "services.*.container_name" || path == "services.*.links" { // see readAliasKeys
		return true
	}
	key := keysByPath[path]
	return path == buildPath || path == pullPolicyPath || path == exposePath || path == pidPath ||
		key != nil && (key.Support == Ignored || key.Support == Refused)
}
