//go:build linux

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/miniswarm/miniswarm/test/oracle/compose/report"
)

// comparedFiles are reported with their content if they exist. The cgroup files are those of versions 1 and 2.
var comparedFiles = []string{
	"/proc/1/comm", "/proc/self/limits", "/proc/self/oom_score_adj", "/proc/sys/kernel/domainname",
	"/proc/sys/net/core/somaxconn", "/proc/sys/net/ipv4/ip_unprivileged_port_start",
	"/proc/sys/net/ipv4/conf/all/rp_filter", "/proc/sys/net/ipv4/tcp_keepalive_time",
	"/sys/fs/cgroup/memory/memory.limit_in_bytes", "/sys/fs/cgroup/memory.max",
	"/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes", "/sys/fs/cgroup/memory.swap.max",
	"/sys/fs/cgroup/memory/memory.soft_limit_in_bytes", "/sys/fs/cgroup/memory.low",
	"/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "/sys/fs/cgroup/cpu.max",
	"/sys/fs/cgroup/pids/pids.max", "/sys/fs/cgroup/pids.max",
	"/run/secrets/token", "/settings", "/site/index.txt", "/app.conf", "/uploads/first.txt",
}

var comparedStatus = []string{"Umask:", "Uid:", "Gid:", "Groups:", "CapEff:", "CapBnd:", "NoNewPrivs:", "Seccomp:"}

func (p *probe) self() report.Self {
	hostname := must(os.Hostname())
	properties := maps.Clone(p.atStart)
	properties["working directory"] = must(os.Getwd())
	properties["extra host"] = fmt.Sprint(lookup("extra.test"))
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		if value == hostname {
			value = "the host name"
		}
		properties["variable "+name] = fmt.Sprintf("%q", value)
	}
	for _, path := range comparedFiles {
		content, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrPermission) {
			properties["file "+path] = "permission denied"
		} else if err == nil {
			properties["file "+path] = strings.Join(strings.Fields(string(content)), " ")
		}
	}
	for _, line := range readTable("/proc/self/status") {
		if slices.Contains(comparedStatus, line[0]) {
			properties["status "+strings.TrimSuffix(line[0], ":")] = fmt.Sprint(line[1:])
		}
	}
	for _, line := range readTable("/etc/resolv.conf") {
		properties["resolver "+line[0]] += fmt.Sprint(line[1:])
	}
	for _, mount := range readTable("/proc/self/mounts") {
		addMount(properties, mount[1], strings.Split(mount[3], ","))
	}
	return report.Self{
		Service: p.service, ID: p.id, Hostname: hostname, HostnameAddrs: lookup(hostname),
		Interfaces: interfaces(), Gateway: defaultGateway(), Properties: properties,
	}
}

func addMount(properties map[string]string, path string, options []string) {
	properties["access to "+path] = options[0] // ro or rw
	if info, err := os.Stat(path); err == nil {
		owner := info.Sys().(*syscall.Stat_t)
		properties["owner of "+path] = fmt.Sprintf("%d:%d %v", owner.Uid, owner.Gid, info.Mode())
	}
	// The options of the other mounts depend on the machine's file systems.
	if path == "/dev/shm" || path == "/scratch" {
		properties["options of "+path] = strings.Join(options, ",")
	}
}

// markFileSystems leaves a file on each kind of storage, and reports whether an earlier process has left one.
func markFileSystems() map[string]string {
	properties := map[string]string{}
	for _, dir := range []string{"/", "/data", "/anonymous", "/scratch", "/uploads"} {
		err := os.Mkdir(filepath.Join(dir, "mark"), 0o755)
		switch {
		case err == nil:
			properties["data in "+dir] = "new"
		case errors.Is(err, fs.ErrExist):
			properties["data in "+dir] = "kept"
		case !errors.Is(err, fs.ErrNotExist):
			properties["data in "+dir] = errors.Unwrap(err).Error()
		}
	}
	return properties
}

// readTable returns the fields of each line of a file, without comments and empty lines.
func readTable(path string) [][]string {
	var table [][]string
	for line := range strings.Lines(string(must(os.ReadFile(path)))) {
		if fields := strings.Fields(line); len(fields) > 0 && line[0] != '#' {
			table = append(table, fields)
		}
	}
	return table
}
