package lab

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// minCPUs is the kernel's lowest quota, a millisecond in each cpuPeriod.
const minCPUs = 0.01

// quotaOf returns the processor time in each cpuPeriod for a number of processors.
func quotaOf(cpus float64) time.Duration {
	return time.Duration(cpus * float64(cpuPeriod)).Round(time.Microsecond)
}

// limitCapacity limits the group of a host's containers to Options.CPUs. It puts the host's first process into that
// group, by which the daemon recognises the limit as its node's. Engine and daemon stay outside, so that a full host
// still starts containers quickly.
func (l *Lab) limitCapacity(h hostRecord) error {
	if l.opts.CPUs == 0 {
		return nil
	}
	at, unified, err := l.makeCgroup(h, "cpu")
	if err != nil {
		return err
	}
	groups := []string{at}
	if !unified { // these count the time and the pressure
		for _, other := range []string{"cpuacct", "unified"} {
			if _, err := os.Stat(filepath.Join(cgroupRoot, other)); errors.Is(err, fs.ErrNotExist) {
				continue
			}
			group, _, err := l.makeCgroup(h, other)
			if err != nil {
				return err
			}
			groups = append(groups, group)
		}
	}
	for _, group := range groups {
		procs := filepath.Join(group, ownGroup, "cgroup.procs")
		if err := os.WriteFile(procs, []byte(strconv.Itoa(h.Init.PID)), 0); err != nil {
			return fmt.Errorf("move the host to its control group: %w", err)
		}
	}
	return limitCPU(at, unified, quotaOf(l.opts.CPUs))
}
