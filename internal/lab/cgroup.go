package lab

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// cgroupRoot is where the machine mounts its cgroups: one hierarchy (v2), or one below it for each controller.
const cgroupRoot = "/sys/fs/cgroup"

// cgroupTimeout bounds the wait for the kernel to release cgroups whose last process has just exited.
const cgroupTimeout = 10 * time.Second

// groupsRoot is the parent cgroup of all labs. Engines that share a kernel would otherwise share /docker, and the
// cgroups left by a simulated power failure could not be traced to their host.
const groupsRoot = "/miniswarm-lab"

// labGroup returns the parent cgroup of all hosts of the lab in dir.
func labGroup(dir string) string { return filepath.Join(groupsRoot, labID(dir)) }

// hostGroup returns the cgroup that has all groups of a host.
func hostGroup(dir, host string) string { return filepath.Join(labGroup(dir), host) }

// removeCgroups removes a cgroup and its descendants, after their processes have exited.
func removeCgroups(ctx context.Context, group string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, cgroupTimeout, fmt.Errorf("its processes have not ended after %s",
		cgroupTimeout))
	defer cancel()
	hierarchies := []string{cgroupRoot}
	entries, err := os.ReadDir(cgroupRoot)
	if err != nil {
		return fmt.Errorf("list cgroups: %w", err)
	}
	for _, e := range entries {
		if e.IsDir() {
			hierarchies = append(hierarchies, filepath.Join(cgroupRoot, e.Name()))
		}
	}
	var errs []error
	for _, h := range hierarchies {
		at := filepath.Join(h, group)
		var last error
		errs = append(errs, until(ctx, 20*time.Millisecond, func() (bool, error) {
			last = removeTree(at)
			return last == nil, nil
		}, func() error { return fmt.Errorf("remove cgroup %s: %w", at, last) }))
		if filepath.Dir(group) == groupsRoot {
			_ = os.Remove(filepath.Dir(at)) // the last lab takes the common parent along; any other finds it in use
		}
	}
	return errors.Join(errs...)
}

// removeTree removes a group and those in it, deepest first. Only empty groups can go; files in them go along.
func removeTree(at string) error {
	var dirs []string
	err := filepath.WalkDir(at, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil && d.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	if err != nil {
		return err
	}
	for i := len(dirs) - 1; i >= 0; i-- {
		if err := os.Remove(dirs[i]); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// writeSetting writes to a file of a cgroup. If the group lacks the file's controller, the error is fs.ErrNotExist;
// os.WriteFile would try to create the file, and be denied.
func writeSetting(path, value string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

func writeNumber(path string, n int64) error { return writeSetting(path, strconv.FormatInt(n, 10)) }
