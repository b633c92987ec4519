package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// This file gives each simulated host of the lab a CPU limit, so that it looks like a small machine to its node.

// minCPUs is the kernel's lowest quota, a millisecond in each cpuPeriod.
const minCPUs = 0.01

// quotaOf returns the CPU time in each cpuPeriod for a number of CPUs.
func quotaOf(cpus float64) time.Duration {
	return time.Duration(cpus * float64(cpuPeriod)).Round(time.Microsecond)
}

// limitCapacity limits the cgroup of a host's containers to Options.CPUs. It moves the host's init process into that
// cgroup, so that the daemon recognizes the limit as its node's. Engine and daemon stay outside, so that a saturated
// host still starts containers quickly.
func (l *Lab) limitCapacity(h hostRecord) error {
	if l.opts.CPUs == 0 {
		return nil
	}
	for _, controller := range append(cpuAccounting(), "cpu") {
		at, _, err := l.makeCgroup(h, controller)
		if err != nil {
			return err
		}
		procs := filepath.Join(at, ownGroup, "cgroup.procs")
		if err := os.WriteFile(procs, []byte(strconv.Itoa(h.Init.PID)), 0); err != nil {
			return fmt.Errorf("move the host to its cgroup: %w", err)
		}
	}
	root, unified := hierarchy("cpu")
	return limitCPU(filepath.Join(root, hostGroup(l.dir, h.Name)), unified, quotaOf(l.opts.CPUs))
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
