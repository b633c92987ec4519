package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// weightOfLabs returns the cgroup of all labs, the file with a group's weight, and its default.
func weightOfLabs() (group, file string, usual int) {
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil {
		return "/sys/fs/cgroup/miniswarm-lab", "cpu.weight", 100
	}
	return "/sys/fs/cgroup/cpu/miniswarm-lab", "cpu.shares", 1024
}

// preferContainers lets the containers of a lab with Options.CPUs go before all else on this machine, until the test
// ends. The tests of other packages may be running, with compilers and labs of their own.
func (c *testCluster) preferContainers(t *testing.T) {
	t.Helper()
	groups, err := c.Output(t.Context(), "vm1", "cat", "/proc/1/cgroup")
	id := between(groups, "/miniswarm-lab/", "/")
	if err != nil || id == "" {
		t.Fatalf("the lab has no control group (%v):\n%s", err, groups)
	}
	all, file, usual := weightOfLabs()
	for _, path := range []string{filepath.Join(all, file), filepath.Join(all, id, file)} {
		before := readFile(t, path)
		if err := os.WriteFile(path, fmt.Append(nil, 100*usual), 0); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := os.WriteFile(path, []byte(before), 0); err != nil {
				t.Error(err)
			}
		})
	}
}

// raiseContainerWeight gives the labs' containers a fair part of a busy machine, until restore is called. All of them
// are in one cgroup. The kernel gives that group as much CPU time as one engine, shim or daemon, each of which has its
// own session (see autogroup in sched(7)). A container may then need seconds to open its port.
func raiseContainerWeight() (restore func() error, err error) {
	group, file, usual := weightOfLabs()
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
