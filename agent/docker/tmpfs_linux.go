package docker

import (
	"errors"
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// MountMemory mounts a file system on dir whose pages are never swapped, unless there is one: a tmpfs, or a ramfs where
// tmpfs lacks that option, as before Linux 6.4. A process that may not mount can use a directory on a tmpfs.
func MountMemory(dir string) error {
	mounted, err := isMount(dir)
	if err != nil {
		return err
	}
	const flags = unix.MS_NOSUID | unix.MS_NODEV // containers inherit them, and a file's mode decides whether it runs
	if !mounted {
		err = unix.Mount("miniswarm", dir, "tmpfs", flags, "mode=0700,noswap")
		if errors.Is(err, unix.EINVAL) { // SELinux cannot label single files of a ramfs
			err = unix.Mount("miniswarm", dir, "ramfs", flags, "mode=0700,context="+containerFileLabel)
		}
		if errors.Is(err, unix.EINVAL) { // the policy has no such label
			err = unix.Mount("miniswarm", dir, "ramfs", flags, "mode=0700")
		}
	}
	var st unix.Statfs_t
	if statErr := unix.Statfs(dir, &st); statErr != nil {
		return fmt.Errorf("%s: %w", dir, statErr)
	}
	if int64(st.Type) == unix.TMPFS_MAGIC || int64(st.Type) == unix.RAMFS_MAGIC {
		if mounted && st.Flags&unix.ST_NOEXEC != 0 { // as releases up to 0.9 have left it
			_ = unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_BIND|flags, "") // without the right, files stay readable
		}
		return nil
	}
	if err == nil {
		return fmt.Errorf("%s: another kind of file system is mounted there; unmount it on this node, or give the "+
			"miniswarm daemon another --run-dir (MINISWARM_RUN_DIR in /etc/default/miniswarm)", dir)
	}
	return fmt.Errorf("%s: %w; run this node's miniswarm daemon as root, or with a --run-dir on a tmpfs "+
		"(MINISWARM_RUN_DIR in /etc/default/miniswarm)", dir, err)
}

// unmount unmounts the file system on dir, if there is one.
func unmount(dir string) error {
	mounted, err := isMount(dir)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err == nil && mounted {
		// Containers that still run keep their files.
		err = unix.Unmount(dir, unix.MNT_DETACH)
	}
	if err != nil {
		return fmt.Errorf("unmount %s: %w", dir, err)
	}
	return nil
}

// isMount reports whether a file system is mounted on dir.
func isMount(dir string) (bool, error) {
	var own, above unix.Stat_t
	if err := unix.Stat(dir, &own); err != nil {
		return false, fmt.Errorf("%s: %w", dir, err)
	}
	if err := unix.Stat(filepath.Dir(dir), &above); err != nil {
		return false, fmt.Errorf("%s: %w", filepath.Dir(dir), err)
	}
	return own.Dev != above.Dev, nil
}
