package compose

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
)

// A key may be ignored only if the program gets the same without it. Whoever ignores a new key says here why.
func TestNoIgnoredKeyMatters(t *testing.T) {
	var classified []string
	for _, keys := range map[string]string{
		"has no effect on a usual engine": "oom_kill_disable volumes[].bind.selinux",
		"describes":                       "annotations ports[].name volumes[].volume.labels",
		"chooses addresses or routes": "networks.*.ipv4_address networks.*.ipv6_address networks.*.gw_priority " +
			"networks.*.priority networks.*.enable_ipv4 networks.*.ipam.options networks.*.ipam.config[].gateway " +
			"networks.*.ipam.config[].ip_range networks.*.ipam.config[].aux_addresses",
		"chooses among variants of the image": "platform pull_refresh_after",
		"is needless with virtual addresses":  "depends_on.*.restart",
		"is for development":                  "attach develop",
	} {
		classified = append(classified, strings.Fields(keys)...)
	}
	for _, k := range Keys {
		name := strings.ReplaceAll(strings.TrimPrefix(k.Path, "services.*."), ".[]", "[]")
		isListed := slices.Contains(classified, name) || k.Path == "models" // a service's key of that name is refused
		if isListed != (k.Support == Ignored) {
			t.Errorf("%s is %s; listed as harmless: %t", name, k.Support, isListed)
		}
	}
}

func TestWhatConfinesIsHonored(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("profile.json", []byte("{\n  \"a\": 1\n}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const mounts = "Container.Mounts.0."
	for _, c := range [][3]string{
		{"network_mode: none\n    ports: [80:80]", "[TaskTemplate.Networks,EndpointSpec]", `[[{"Target":"none"}],{}]`},
		{"network_mode: host\n    ports: [80:80]", "[TaskTemplate.Networks,EndpointSpec]", `[[{"Target":"host"}],{}]`},
		{"network_mode: bridge", "TaskTemplate.Networks.#.Target", `["shop_default"]`},
		{"cpu_quota: 50000", "TaskTemplate.Resources.Limits.NanoCPUs", "500000000"},
		{"cpu_quota: '1000'\n    cpu_period: 300000", "TaskTemplate.Resources.Limits.NanoCPUs", "3340000"},
		{"cpu_quota: 50000\n    cpus: 0.25", "TaskTemplate.Resources.Limits.NanoCPUs", "250000000"},
		{"cpu_quota: ${UNSET:-}", "TaskTemplate.Resources", "{}"},
		{"security_opt: [seccomp=profile.json]", "Container.Privileges.Seccomp",
			`{"Mode":"custom","Profile":"eyJhIjoxfQ=="}`},
		{"security_opt: ['label:type:a_t', 'label=level:s0:c1']", "Container.Privileges.SELinuxContext.[Type,Level]",
			`["a_t","s0:c1"]`},
		{"security_opt: [no-new-privileges=1]", "Container.Privileges.NoNewPrivileges", "true"},
		{"tmpfs: /t:ro,noexec,mode=700,size=1k", mounts + "[ReadOnly,TmpfsOptions]",
			`[true,{"SizeBytes":1024,"Mode":448}]`},
		{"volumes: [{type: tmpfs, target: /t, tmpfs: {mode: 0700}}]", mounts + "TmpfsOptions.Mode", "448"},
		{"volumes: [{type: tmpfs, target: /t, tmpfs: {mode: '0700'}}]", mounts + "TmpfsOptions.Mode", "448"},
		{"volumes: [{type: bind, source: /a, target: /a, read_only: true, bind: {recursive: readonly}}]",
			mounts + "BindOptions", `{"ReadOnlyForceRecursive":true}`},
		{"volumes: [{type: bind, source: /a, target: /a, bind: {recursive: disabled}}]",
			mounts + "BindOptions", `{"NonRecursive":true}`},
		{"entrypoint: []\n    command: [sleep]", "Container.[Command,Args]", `[[""],["sleep"]]`},
		{"entrypoint: ''", "Container.Command", `[""]`},
		{"entrypoint: a\n---\nservices: {web: {entrypoint: []}}", "Container.Command", `[""]`},
		{"entrypoint:", "Container.Command", ""},
		{"domainname: example.org", `Container.Labels.io\.miniswarm\.domainname`, `"example.org"`},
		{"ipc: host", "Container.Mounts", `[{"Type":"tmpfs","Target":"/dev/shm"}]`},
		{"ipc: host\n    shm_size: 1k", "Container.Mounts.#.TmpfsOptions", `[{"SizeBytes":1024}]`},
		{"ipc: host\n    volumes: [/dev/shm:/dev/shm]", "Container.Mounts.#.Type", `["bind"]`},
	} {
		opts := fileWith(web + "    " + c[0] + "\n")
		opts.Dir, _ = os.Getwd()
		s := mustLoad(t, opts)
		specs := mustSpecs(t, s)
		text, _ := json.Marshal(specs.Services[0])
		path := strings.Replace(c[1], "Container", "TaskTemplate.ContainerSpec", 1)
		if got := gjson.GetBytes(text, path).Raw; got != c[2] {
			t.Errorf("%q: %s is %s, want %s", c[0], c[1], got, c[2])
		}
		target := specs.Services[0].TaskTemplate.Networks[0].Target
		if target != "shop_default" && specs.Networks != nil {
			t.Errorf("%q: creates the networks %v", c[0], specs.Networks)
		}
		checkReadsBack(t, s)
		checkSameAsDocker(t, s)
	}
}

func TestWhatConfinesAndCannotWorkIsRefused(t *testing.T) {
	const bridge = "\nnetworks: {default: {driver_opts: {com.docker.network.bridge."
	for _, line := range []string{
		"network_mode: service:vpn", "network_mode: container:vpn", "network_mode: inside",
		"network_mode: none\n    networks: [default]",
		"cgroup: private", "cgroupns_mode: private", "cgroup_parent: small.slice", "userns_mode: auto", "ipc: none",
		"runtime: runsc", "storage_opt: {size: 1G}", "blkio_config: {weight: 10}", "umask: 0077", "umask: '027'",
		"cpuset: '0'", "cpu_shares: 512", "cpu_count: 1", "cpu_percent: 10", "cpu_rt_runtime: 400",
		"cpu_rt_period: 1000", "memswap_limit: 1g\n    mem_limit: 1g", "mem_swappiness: 0",
		"security_opt: [apparmor=strict]", "security_opt: [seccomp=missing.json]", "security_opt: ['label=filetype:a']",
		"security_opt: [no-new-privilege]",
		"tmpfs: /t:nr_inodes=5", "tmpfs: /t:mode=0", "tmpfs: /t:uid=5,mode=0700", "volumes: ['/a:/a:readonly']",
		"volumes: ['/a:/a:ro,noexec']", "volumes: [{type: tmpfs, target: /t, tmpfs: {mode: 0}}]",
		bridge + "host_binding_ipv4: 127.0.0.1}}}", bridge + "enable_icc: 'false'}}}",
		bridge + "enable_ip_masquerade: 0}}}", bridge + "gateway_mode_ipv4: isolated}}}",
		"cgroup: host", "cpu_shares: 2048", "umask: '002'", "umask: 22", "memswap_limit: -1\n    mem_limit: 1g",
		"ipc: service:db", "pid: service:db", "uts: host", "mac_address: 02:00:00:00:00:01", "external_links: [a:b]",
		"device_cgroup_rules: ['c 189:* rmw']", "use_api_socket: true", "models: [a]", "provider: {type: a}",
		"post_start: [{command: a}]", "pre_start: [{command: a}]", "pre_stop: [{command: a}]",
		"security_opt: [systempaths=unconfined]", "security_opt: [writable-cgroups=true]", "tmpfs: /t:suid",
		"networks: {default: {mac_address: '02:00:00:00:00:01'}}", "networks: {default: {interface_name: a}}",
		"networks: {default: {link_local_ips: [169.254.1.1]}}", "networks: {default: {use_service_name_alias: false}}",
		"dns: 192.0.2.53:53", "dns: [192.0.2.53, ns.example.org]",
	} {
		key, _, _ := strings.Cut(line, ":")
		want := "f:4: services.web." + key
		if strings.HasPrefix(line, bridge) {
			want = "f:5: networks.default.driver_opts.com.docker"
		}
		if _, err := Load(fileWith(web + "    " + line + "\n")); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", line, err, want)
		}
	}
}

func TestWhatConfinesNothingGetsANote(t *testing.T) {
	for _, line := range []string{
		"userns_mode: host", "ipc: host", "ipc: shareable", "runtime: runc", "cpu_shares: 1024", "cpuset: ''",
		"umask: 0022", "umask: '022'", "memswap_limit: -1", "memswap_limit: 2g\n    mem_limit: 1g", "blkio_config: {}",
		"tmpfs: /t:noatime", "tmpfs: /t:uid=5,mode=1777", "command: []", "post_start: []", "use_api_socket: false",
		"external_links: [a]", "device_cgroup_rules: ['c 189:* rmw']\n    privileged: true",
		"volumes: [{type: tmpfs, target: /t, tmpfs: {mode: 1777}}]",
		"ports: [80]\nnetworks: {default: {internal: true}}",
	} {
		if s := mustLoad(t, fileWith(web+"    "+line+"\n")); len(s.Notes) != 1 || s.Notes[0].Line != 4 {
			t.Errorf("%q: notes %v", line, s.Notes)
		}
	}
	mustLoad(t, fileWith(web+"    cpuset: '0'\n    profiles: [off]\n"))
	mustLoad(t, fileWith(web+"    cpuset: '0'\n---\n"+web+"    cpuset: !reset\n"))
}

func TestWhatWouldNotWorkIsRefused(t *testing.T) {
	const unbound = "\n  unbound: {image: a, networks: {default: {ipv4_address: 172.22.1.25}}}"
	for text, want := range map[string]string{
		"    dns: 172.22.1.25" + unbound:                      "f:4: services.web.dns: nothing would answer",
		"    environment: [A=tcp://172.22.1.25:53]" + unbound: "use the name unbound",
		"jobs: {a: {image: a}}":                               "f:4: jobs: not supported",
	} {
		if _, err := Load(fileWith(web + text + "\n")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
	mustLoad(t, fileWith(web+"    command: ping 172.22.1.250"+unbound+"\n"))
}

func TestEmptyCommandsArePrinted(t *testing.T) {
	text, err := mustLoad(t, fileWith(web+"    entrypoint: ''\n    command: []\n")).YAML()
	for _, want := range []string{"entrypoint: []", "command: []"} {
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%v\n%s", err, text)
		}
	}
}

func TestHarmlessNotesShareALine(t *testing.T) {
	s := mustLoad(t, fileWith(web+"    restart: always\n    annotations: [a=b]\n    expose: [80]\n"+
		"  db: {image: a, restart: unless-stopped, ports: [{target: 1, name: a}]}\n"))
	want := []string{
		"f:4: services.web.restart: no action is needed for this and similar keys (3 in all): " +
			"restart is read as the restart condition any; descriptions of ports are ignored",
		"f:5: services.web.annotations: ignored: not supported in stacks; use labels",
	}
	got := each(s.Notes, Note.String)
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
