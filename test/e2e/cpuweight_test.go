package e2e

import (
	"errors"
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
	// A lab that ends removes the group if it is empty.
	keep := filepath.Join(group, fmt.Sprint("e2e", os.Getpid()))
	if err := os.MkdirAll(keep, 0o755); err != nil {
		return nil, err
	}
	restore = func() error {
		err := errors.Join(set(usual), os.Remove(keep))
		_ = os.Remove(group) // the group stays while another lab uses it
		return err
	}
	if err := set(8 * usual); err != nil {
		_ = restore() // it fails for the same reason
		return nil, err
	}
	return restore, nil
}
