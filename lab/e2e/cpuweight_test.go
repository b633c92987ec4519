package e2e

import (
	"fmt"
	"os"
	"path/filepath"
)

// raiseContainerWeight gives the labs' containers a fair part of a busy machine, until restore is called. All of them
// are in one control group. The kernel gives that group as much processor time as one engine, shim or daemon, each of
// which has its own session (see autogroup in sched(7)). A container may then need seconds to open its port.
func raiseContainerWeight() (restore func() error, err error) {
	root, file, usual := "/sys/fs/cgroup/cpu", "cpu.shares", 1024
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil {
		root, file, usual = "/sys/fs/cgroup", "cpu.weight", 100
	}
	group := filepath.Join(root, "miniswarm-lab")
	set := func(weight int) error { return os.WriteFile(filepath.Join(group, file), fmt.Append(nil, weight), 0) }
	if err := os.MkdirAll(group, 0o755); err != nil {
		return nil, err
	}
	return func() error { return set(usual) }, set(8 * usual)
}
