package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// This file gives each simulated host of the lab a CPU limit, so that it looks like a small machine to its node.

// minCPUs is the kernel's lowest quota, a millisecond in each cpuPeriod.
const minCPUs = 0.01

// quotaOf returns the CPU time in each cpuPeriod for a number of CPUs.
func quotaOf(cpus float64) time.Duration {
	return time.Duration(cpus * float64(cpuPeriod)).Round(time.Microsecond)
}

// containersGroup returns the cgroup in which a host's engine creates its containers. That is the host's, unless
// Options.Memory puts engine and daemon there, which Options.CPUs must not cover.
func (l *Lab) containersGroup(h hostRecord) string {
	if l.opts.Memory != 0 && l.opts.CPUs != 0 {
		return filepath.Join(hostGroup(l.dir, h.Name), "containers")
	}
	return hostGroup(l.dir, h.Name)
}

// limitCapacity gives a new host Options.CPUs or Options.HostCPUs. With the first, engine and daemon stay outside the
// limit, so that a saturated host still starts containers quickly.
func (l *Lab) limitCapacity(h hostRecord) error {
	if l.opts.CPUs+l.opts.HostCPUs == 0 {
		return nil
	}
	for _, controller := range append(cpuAccounting(), "cpu") {
		if _, _, err := l.moveInit(h, controller); err != nil {
			return err
		}
	}
	return l.setCapacity(h)
}

// setCapacity writes the limit of limitCapacity.
func (l *Lab) setCapacity(h hostRecord) error {
	cpus := l.opts.CPUs + l.opts.HostCPUs
	if cpus == 0 {
		return nil
	}
	root, unified := hierarchy("cpu")
	return limitCPU(filepath.Join(root, l.containersGroup(h)), unified, quotaOf(cpus))
}

// moveInit moves a host's init process beside its containers, so that the daemon recognizes the limits above them as
// its node's. It returns the host's cgroup.
func (l *Lab) moveInit(h hostRecord, controller string) (at string, unified bool, err error) {
	if at, unified, err = l.makeCgroup(h, controller); err != nil {
		return "", false, err
	}
	root, _ := hierarchy(controller)
	procs := filepath.Join(root, l.containersGroup(h), ownGroup, "cgroup.procs")
	if err := writeNumber(procs, int64(h.Init.PID)); err != nil {
		return "", false, fmt.Errorf("move the host to its cgroup: %w", err)
	}
	return at, unified, nil
}

// cpuAccounting returns the hierarchies beside that of "cpu" in which cgroup v1 counts CPU time and pressure.
func cpuAccounting() (controllers []string) {
	for _, name := range []string{"cpuacct", "unified"} {
		if root, unified := hierarchy(name); !unified {
			if _, err := os.Stat(root); err == nil {
				controllers = append(controllers, name)
			}
		}
	}
	return controllers
}
