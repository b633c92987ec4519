package namespaces

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/docker/docker/api/types/container"
	"golang.org/x/sys/unix"
)

// Stat returns the file that a running container has at a path.
func Stat(c container.InspectResponse, path string) (info fs.FileInfo, err error) {
	err = inMountNamespace(c, func() (err error) {
		info, err = os.Stat(path)
		return err
	})
	return info, err
}

// ReplaceSocket mounts a socket of this machine in a running container, in place of one that was deleted.
func ReplaceSocket(c container.InspectResponse, socket string, m container.MountPoint) error {
	tree, err := unix.OpenTree(unix.AT_FDCWD, socket, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return fmt.Errorf("make a mount of %s: %w", socket, err)
	}
	defer unix.Close(tree)
	err = inMountNamespace(c, func() error {
		old, err := os.Stat(m.Destination)
		if err != nil {
			return err
		}
		if old.Mode().Type() != fs.ModeSocket || !IsDeleted(old) {
			return errors.New("the container has something other than an old socket there")
		}
		// The kernel mounts nothing on a deleted file.
		if err := unix.Unmount(m.Destination, unix.MNT_DETACH); err != nil {
			return err
		}
		const flags = unix.MOVE_MOUNT_F_EMPTY_PATH | unix.MOVE_MOUNT_T_SYMLINKS
		if err := unix.MoveMount(tree, "", unix.AT_FDCWD, m.Destination, flags); err != nil {
			return err
		}
		err = unix.Mount("", m.Destination, "", unix.MS_PRIVATE, "")
		if err == nil && !m.RW {
			err = unix.Mount("", m.Destination, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
		}
		if err != nil { // the container must not keep more than it asked for
			return errors.Join(err, unix.Unmount(m.Destination, unix.MNT_DETACH))
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("mount %s at %s: %w", socket, m.Destination, err)
	}
	return nil
}
