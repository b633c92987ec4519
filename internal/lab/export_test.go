package lab

import (
	"net/netip"
	"path/filepath"
)

// Leftovers names what the lab in dir has on the machine: network namespace, link, cgroup.
func Leftovers(dir string) (space, uplink, groups string) {
	f := newFabric(dir, netip.Prefix{})
	return f.netnsName, f.uplink, labGroup(dir)
}

// CPUStat returns the file in which the kernel counts the periods of a host's CPU quota.
func CPUStat(dir, host string) string {
	root, _ := hierarchy("cpu")
	return filepath.Join(root, hostGroup(dir, host), "cpu.stat")
}

// Cgroup returns a host's cgroup for a controller, its directory, and whether that is one of cgroup v2.
func Cgroup(dir, host, controller string) (group, at string, unified bool) {
	root, unified := hierarchy(controller)
	return hostGroup(dir, host), filepath.Join(root, hostGroup(dir, host)), unified
}
